// Package command provides help output and signal handling for the programs.
package command

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"paxosd"
)

// SurviveOutput ignores SIGPIPE, so that the exit code reports the outcome even if the output pipe is closed.
func SurviveOutput() { signal.Ignore(syscall.SIGPIPE) }

// IsOutputClosed reports whether a write failed because the pipe or the descriptor is closed.
func IsOutputClosed(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.EBADF)
}

// HandleHelp handles --help and --version for a program without other options, and exits if one is given.
func HandleHelp(help string) {
	if len(os.Args) < 2 {
		return
	}
	switch os.Args[1] {
	case "--help", "-h":
		fmt.Print(help)
	case "--version", "-V":
		fmt.Println(paxosd.Version)
	default:
		return
	}
	os.Exit(0)
}
