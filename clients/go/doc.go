// Package paxosd is a client of a paxosd cluster, and a kit for applications that a cluster runs. It needs nothing but
// the standard library.
//
// A client logs values and gets answers, whichever node leads:
//
//	client, err := paxosd.NewClient("7001,7002,7003", nil)
//	answer, err := client.Request(ctx, "hello")
//
// An application takes the values of the log, in order, and gives the answers:
//
//	paxosd.RunApp(paxosd.App{Handle: func(value string, request paxosd.AppRequest) (string, error) {
//		return strings.ToUpper(value), nil
//	}})
//
// A value is any text. Half of a surrogate pair, which JSON can write and UTF-8 can't, stands in it as the three bytes
// that it would have there.
//
// clients/README.md is the contract that the clients of all languages keep.
package paxosd

// Version is that of the release which brings this package.
const Version = "0.4.0"
