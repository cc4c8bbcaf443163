// Kvclient is the key-value command: kvclient SERVERS put KEY VALUE… and kvclient SERVERS get KEY.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"paxosd"
	"paxosd/internal/command"
	"paxosd/internal/kv"
	"paxosd/internal/text"
)

const help = `usage: kvclient [options] SERVERS put KEY VALUE… | get KEY

Puts and gets keys of the key-value application that a paxosd cluster runs.
SERVERS: HOST:PORT or PORT of any nodes, separated by commas.

options:
  --timeout-ms N  how long to keep trying, over all servers (default: 10000)
  --age-ms N      any node may answer a get, with what is at most so old (0: nothing newer is)
  --as FILE       the client file for a cluster with a key (default: $PAXOSD_CLIENT)
  --ask ID:NO     ask again about an earlier request, with the same words
  -V, --version   print the version
  -h, --help      print this

Everything after KEY is the value. Options may stand behind it, as two words each; behind -- all words are text.

Examples:
  kvclient 7001 put greeting hello world      prints: hello world
  kvclient 7001,7002,7003 get greeting        any node's port; redirects are followed
  kvclient --age-ms 2000 7003 get greeting    as 7003 knows it, at most two seconds old
  kvclient --ask 65537:1 7001 put greeting hello world
                                              did it happen? says so, or makes it happen, once

Exit codes:
  0  done                       4  it may have happened; says how to find out
  1  the key is not there       5  no server could be reached; nothing happened
  2  wrong usage                6  it happened, but there is no key-value answer, or it can't be printed
  3  refused; nothing happened
`

// The command's exit codes (clients/README.md, "Key-value command").
const (
	done = iota
	keyNotFound
	wrongUsage
	definite
	unknown
	unreachable
	executed
)

// Delay before the command reports on a terminal why it is still waiting.
const progressDelay = 1500 * time.Millisecond

func main() {
	command.SurviveOutput()
	command.HandleHelp(help)
	parsed, err := parse(os.Args[1:])
	if err != nil {
		printError(err.Error() + "\n(try kvclient --help)")
		os.Exit(wrongUsage)
	}
	os.Exit(run(parsed))
}

func printError(sentence string) {
	fmt.Fprintln(os.Stderr, "kvclient:", text.WithoutSecrets(text.Printable(sentence)))
}

func run(parsed *args) int {
	options := paxosd.Options{Timeout: parsed.timeout, Credentials: parsed.credentials}
	client, err := paxosd.NewClient(parsed.servers, &options)
	if err != nil {
		printError(err.Error())
		return wrongUsage
	}
	defer client.Close()
	progress := time.AfterFunc(progressDelay, func() {
		if why := client.Trouble(); why != "" && isTerminal(os.Stderr) {
			printError(fmt.Sprintf("%s\nTrying on for %d ms in all.", why, parsed.timeout.Milliseconds()))
		}
	})
	defer progress.Stop()
	answer, err := ask(client, parsed)
	if err != nil {
		return explain(err, parsed)
	}
	return report(answer.Value)
}

func isTerminal(file *os.File) bool {
	found, err := file.Stat()
	return err == nil && found.Mode()&os.ModeCharDevice != 0
}

func ask(client *paxosd.Client, parsed *args) (paxosd.Answer, error) {
	ctx := context.Background()
	switch {
	case parsed.ask != nil:
		parsed.ask.Value = parsed.value
		return client.AskAgain(ctx, *parsed.ask)
	case parsed.age != nil:
		return client.ReadAnywhere(ctx, parsed.value, *parsed.age)
	case parsed.words[0] == "get":
		return client.Read(ctx, parsed.value)
	}
	return client.Request(ctx, parsed.value)
}

// report prints a response and returns the exit code.
func report(answer string) int {
	value, refusal, ok := kv.ReadAnswer(answer)
	if !ok {
		printError("it happened, but no key-value application answered. The answer: " + answer)
		return executed
	}
	if refusal != "" {
		printError(refusal)
		if refusal == kv.NotFound {
			return keyNotFound
		}
		return definite
	}
	// A closed pipe, as in "kvclient … | head -c 10", is not an error.
	if _, err := fmt.Println(value); err != nil && !command.IsOutputClosed(err) {
		printError("it happened, but the answer can't be printed: " + err.Error())
		return executed
	}
	return done
}

func explain(err error, parsed *args) int {
	var failure *paxosd.Error
	switch errors.As(err, &failure); failure.Certainty {
	case paxosd.Unknown:
		const how = "It may have happened (id %d, no %d). To find out, and to have it happen once if it did not:"
		printError(fmt.Sprintf("%s\n"+how+"\n  %s", err, failure.Asked.ID, failure.Asked.No, commandFor(failure.Asked, parsed)))
		return unknown
	case paxosd.Executed:
		printError(err.Error() + "\nIt happened.")
		return executed
	}
	printError(err.Error() + "\nIt did not happen.")
	if failure.Code == "unreachable" {
		return unreachable
	}
	return definite
}

// commandFor returns the command that resolves an unknown outcome.
func commandFor(asked paxosd.Asked, parsed *args) string {
	all := []string{"kvclient"}
	if parsed.credentials != "" {
		all = append(all, "--as", parsed.credentials)
	}
	all = append(all, "--ask", fmt.Sprintf("%d:%d", asked.ID, asked.No))
	if plain, _ := splitWords(parsed.words); len(plain) != len(parsed.words) {
		all = append(all, "--")
	}
	all = append(append(all, parsed.servers), parsed.words...)
	for i, word := range all {
		all[i] = quote(word)
	}
	return strings.Join(all, " ")
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// quote quotes an argument for a POSIX shell.
func quote(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
