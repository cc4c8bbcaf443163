package main

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"paxosd"
	"paxosd/internal/kv"
)

// args is the parsed command line.
type args struct {
	servers     string
	words       []string
	value       string
	timeout     time.Duration
	credentials string
	ask         *paxosd.Asked
	// The allowed staleness of a follower read. Nil reads from the leader.
	age *time.Duration
}

// The options that are recognized after the servers, with the pattern of their operand.
var operands = map[string]*regexp.Regexp{
	"--timeout-ms": regexp.MustCompile(`^[1-9][0-9]{0,8}$`),
	"--ask":        regexp.MustCompile(`^[1-9][0-9]*:[1-9][0-9]*$`),
}

// The operation and the key precede the value, which may look like an option.
const wordsBeforeValue = 2

// splitWords separates "put k v --timeout-ms 100" into positional arguments and options. An option and its
// operand must be two arguments, so that a script's "$text" is never mistaken for one. Nothing after -- is an
// option.
func splitWords(given []string) (words, options []string) {
	for i := 0; i < len(given); i++ {
		word, hasNext := given[i], i+1 < len(given)
		if word == "--" && hasNext && len(words) <= wordsBeforeValue {
			return append(words, given[i+1:]...), options
		}
		if hasNext && operands[word] != nil && operands[word].MatchString(given[i+1]) {
			options = append(options, word, given[i+1])
			i++
		} else {
			words = append(words, word)
		}
	}
	return words, options
}

// parse parses the command line. Its errors are usage messages.
func parse(given []string) (*args, error) {
	for _, word := range given {
		if !utf8.ValidString(word) {
			return nil, fmt.Errorf("%q is not valid UTF-8: set the terminal to UTF-8, or convert it with iconv", latin(word))
		}
	}
	o := &args{timeout: 10 * time.Second}
	rest, err := o.takeOptions(given)
	if err != nil {
		return nil, err
	}
	isText := len(rest) > 0 && rest[0] == "--"
	if isText {
		rest = rest[1:]
	}
	if len(rest) == 0 {
		return nil, fmt.Errorf("no server given: specify at least one HOST:PORT or PORT")
	}
	o.servers, o.words = rest[0], rest[1:]
	if !isText {
		words, options := splitWords(o.words)
		if _, err := o.takeOptions(options); err != nil {
			return nil, err
		}
		o.words = words
	}
	if o.value, err = request(o.words); err == nil && o.age != nil && o.words[0] != "get" {
		err = fmt.Errorf("--age-ms applies only to get")
	}
	return o, err
}

// latin decodes bytes as Latin-1, the most likely encoding of invalid UTF-8.
func latin(word string) string {
	letters := make([]rune, len(word))
	for i := range letters {
		letters[i] = rune(word[i])
	}
	return string(letters)
}

// takeOptions parses the leading options and returns the remaining arguments.
func (o *args) takeOptions(given []string) ([]string, error) {
	for len(given) > 0 && strings.HasPrefix(given[0], "-") && given[0] != "--" {
		name, operand, hasOperand := strings.Cut(given[0], "=")
		given = given[1:]
		if !hasOperand && len(given) == 0 {
			return nil, fmt.Errorf("%s is unknown or needs an argument", name)
		}
		if !hasOperand {
			operand, given = given[0], given[1:]
		}
		if err := o.set(name, operand); err != nil {
			return nil, err
		}
	}
	return given, nil
}

func (o *args) set(name, operand string) error {
	switch name {
	case "--as":
		o.credentials = operand
	case "--timeout-ms", "--age-ms":
		isZero := name == "--age-ms" && operand == "0"
		if !isZero && !operands["--timeout-ms"].MatchString(operand) {
			return fmt.Errorf("%s %s: expected a positive number of milliseconds", name, operand)
		}
		number, _ := strconv.Atoi(operand)
		time := time.Duration(number) * time.Millisecond
		if name == "--age-ms" {
			o.age = &time
		} else {
			o.timeout = time
		}
	case "--ask":
		id, no, _ := strings.Cut(operand, ":")
		asked := paxosd.Asked{ID: safeNumber(id), No: safeNumber(no)}
		if asked.ID == 0 || asked.No == 0 {
			return fmt.Errorf("--ask %s: expected ID:NO, as printed by an earlier kvclient", operand)
		}
		o.ask = &asked
	default:
		return fmt.Errorf("unknown option %s", name)
	}
	return nil
}

// safeNumber parses a number. It returns 0 if the text is invalid or exceeds the protocol's range.
func safeNumber(text string) uint64 {
	number, err := strconv.ParseUint(text, 10, 53)
	if err != nil {
		return 0
	}
	return number
}

// request encodes the request given by the arguments.
func request(words []string) (string, error) {
	operation := ""
	if len(words) > 0 {
		operation = words[0]
	}
	switch {
	case operation != "put" && operation != "get":
		return "", fmt.Errorf("unknown operation %q: use put or get", operation)
	case len(words) < 2:
		return "", fmt.Errorf("%s needs a key", operation)
	case operation == "get" && len(words) > 2:
		return "", fmt.Errorf("get takes one key")
	case operation == "get":
		return kv.GetRequest(words[1]), nil
	case len(words) < 3:
		return "", fmt.Errorf("put needs a value: put %s VALUE…", words[1])
	}
	return kv.PutRequest(words[1], strings.Join(words[2:], " ")), nil
}
