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

Put and get keys of the key-value application of a paxosd cluster.
SERVERS: HOST:PORT or PORT of any nodes, separated by commas.

options:
  --timeout-ms N  total timeout across all servers (default: 10000)
  --age-ms N      maximum staleness of a get, which any node may then serve (0: linearizable)
  --as FILE       client file for a cluster with a key (default: $PAXOSD_CLIENT)
  --ask ID:NO     session id and number of an earlier request to retry, with the same arguments
  -V, --version   print the version
  -h, --help      print this help

Everything after KEY is the value. Only --timeout-ms and --ask may follow it, as two arguments each.
Nothing after -- is an option.

Examples:
  kvclient 7001 put greeting hello world      prints: hello world
  kvclient 7001,7002,7003 get greeting        any node's port; redirects are followed
  kvclient --age-ms 2000 7003 get greeting    read from 7003, at most two seconds stale
  kvclient --ask 65537:1 7001 put greeting hello world
                                              retry a request; it is executed at most once

Exit codes:
  0  success                    4  outcome unknown; prints the command that resolves it
  1  key not found              5  no server reachable; not executed
  2  usage error                6  executed, but the response is unavailable, invalid or not printed
  3  refused; not executed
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
			printError(fmt.Sprintf("%s\nRetrying for up to %d ms in total.", why, parsed.timeout.Milliseconds()))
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
		printError("the request was executed, but the response is not from a key-value application: " + answer)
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
		printError("the request was executed, but the response cannot be printed: " + err.Error())
		return executed
	}
	return done
}

func explain(err error, parsed *args) int {
	var failure *paxosd.Error
	switch errors.As(err, &failure); failure.Certainty {
	case paxosd.Unknown:
		const how = "The request may have been executed (id %d, no %d). This command returns its response, or executes it if it was not:"
		printError(fmt.Sprintf("%s\n"+how+"\n  %s", err, failure.Asked.ID, failure.Asked.No, commandFor(failure.Asked, parsed)))
		return unknown
	case paxosd.Executed:
		printError(err.Error() + "\nThe request was executed.")
		return executed
	}
	printError(err.Error() + "\nThe request was not executed.")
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
