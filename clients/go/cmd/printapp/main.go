// Printapp is an application that prints every value and returns it as the response.
package main

import (
	"fmt"
	"os"

	"paxosd"
	"paxosd/internal/command"
	"paxosd/internal/text"
)

const help = `usage: printapp -paxos_addr=ADDRESS -paxos_port=PORT

Print every value of the log and return it as the response. A node runs it:
  paxosd start --data-dir DIR --app printapp

options:
  -V, --version  print the version
  -h, --help     print this help
`

func main() {
	command.SurviveOutput()
	command.HandleHelp(help)
	paxosd.RunApp(paxosd.App{Handle: show})
}

func show(value string, r paxosd.AppRequest) (string, error) {
	_, err := fmt.Printf("entry %d, client %d, request %d: %s\n", r.Entry, r.ID, r.No, text.Quote(value))
	if err != nil {
		fmt.Fprintf(os.Stderr, "printapp: cannot print entry %d: %s\n", r.Entry, err)
	}
	return value, err
}
