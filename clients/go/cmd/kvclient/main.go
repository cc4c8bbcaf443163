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
const patience = 1500 * time.Millisecond

func main() {
	command.SurviveOutput()
	command.TellAbout(help)
	wanted, err := parse(os.Args[1:])
	if err != nil {
		say(err.Error() + "\n(try kvclient --help)")
		os.Exit(wrongUsage)
	}
	os.Exit(run(wanted))
}

func say(sentence string) {
	fmt.Fprintln(os.Stderr, "kvclient:", text.WithoutSecrets(text.Printable(sentence)))
}

func run(wanted *order) int {
	options := paxosd.Options{Timeout: wanted.timeout, Credentials: wanted.credentials}
	client, err := paxosd.NewClient(wanted.servers, &options)
	if err != nil {
		say(err.Error())
		return wrongUsage
	}
	defer client.Close()
	impatience := time.AfterFunc(patience, func() {
		if why := client.Trouble(); why != "" && isTerminal(os.Stderr) {
			say(fmt.Sprintf("%s\nTrying on for %d ms in all.", why, wanted.timeout.Milliseconds()))
		}
	})
	defer impatience.Stop()
	answer, err := ask(client, wanted)
	if err != nil {
		return explain(err, wanted)
	}
	return report(answer.Value)
}

func isTerminal(file *os.File) bool {
	found, err := file.Stat()
	return err == nil && found.Mode()&os.ModeCharDevice != 0
}

func ask(client *paxosd.Client, wanted *order) (paxosd.Answer, error) {
	ctx := context.Background()
	switch {
	case wanted.ask != nil:
		wanted.ask.Value = wanted.value
		return client.AskAgain(ctx, *wanted.ask)
	case wanted.age != nil:
		return client.ReadAnywhere(ctx, wanted.value, *wanted.age)
	case wanted.words[0] == "get":
		return client.Read(ctx, wanted.value)
	}
	return client.Request(ctx, wanted.value)
}

// report prints a response and returns the exit code.
func report(answer string) int {
	value, refusal, ok := kv.ReadAnswer(answer)
	if !ok {
		say("it happened, but no key-value application answered. The answer: " + answer)
		return executed
	}
	if refusal != "" {
		say(refusal)
		if refusal == kv.NotFound {
			return keyNotFound
		}
		return definite
	}
	// A closed pipe, as in "kvclient … | head -c 10", is not an error.
	if _, err := fmt.Println(value); err != nil && !command.HasLeft(err) {
		say("it happened, but the answer can't be printed: " + err.Error())
		return executed
	}
	return done
}

func explain(err error, wanted *order) int {
	var failure *paxosd.Error
	switch errors.As(err, &failure); failure.Certainty {
	case paxosd.Unknown:
		const how = "It may have happened (id %d, no %d). To find out, and to have it happen once if it did not:"
		say(fmt.Sprintf("%s\n"+how+"\n  %s", err, failure.Asked.ID, failure.Asked.No, commandFor(failure.Asked, wanted)))
		return unknown
	case paxosd.Executed:
		say(err.Error() + "\nIt happened.")
		return executed
	}
	say(err.Error() + "\nIt did not happen.")
	if failure.Code == "unreachable" {
		return unreachable
	}
	return definite
}

// commandFor returns the command that resolves an unknown outcome.
func commandFor(asked paxosd.Asked, wanted *order) string {
	all := []string{"kvclient"}
	if wanted.credentials != "" {
		all = append(all, "--as", wanted.credentials)
	}
	all = append(all, "--ask", fmt.Sprintf("%d:%d", asked.ID, asked.No))
	if plain, _ := splitWords(wanted.words); len(plain) != len(wanted.words) {
		all = append(all, "--")
	}
	all = append(append(all, wanted.servers), wanted.words...)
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
