// Kvapp is the key-value application of paxosd.
package main

import (
	"paxosd"
	"paxosd/internal/command"
	"paxosd/internal/kv"
)

const help = `usage: kvapp -paxos_addr=ADDRESS -paxos_port=PORT

The key-value application of paxosd. A node runs it and passes its own address:
  paxosd start --data-dir DIR --app kvapp

PAXOS_ADDR and PAXOS_PORT can provide the address instead. kvclient puts and gets its keys.

options:
  -V, --version  print the version
  -h, --help     print this help
`

func main() {
	command.SurviveOutput()
	command.HandleHelp(help)
	store := kv.NewStore()
	paxosd.RunApp(paxosd.App{
		Handle: func(value string, _ paxosd.AppRequest) (string, error) { return store.Apply(value), nil },
		Read:   func(value string, _ paxosd.AppRequest) (string, error) { return store.Look(value), nil },
		Save:   store.Save,
		Load:   store.Load,
	})
}
