// Package paxosd is the paxosd client library and application SDK. It depends only on the standard library.
//
// A client appends values to the log and receives the responses, whichever node is the leader:
//
//	client, err := paxosd.NewClient("7001,7002,7003", nil)
//	answer, err := client.Request(ctx, "hello")
//
// An application receives the values of the log in order and produces the responses:
//
//	paxosd.RunApp(paxosd.App{Handle: func(value string, request paxosd.AppRequest) (string, error) {
//		return strings.ToUpper(value), nil
//	}})
//
// A value is any text. A lone surrogate, which JSON can encode but UTF-8 cannot, is represented by three
// bytes as in WTF-8.
//
// clients/README.md specifies the behaviour of the clients in all languages.
package paxosd

// Version is the paxosd release that ships this package.
const Version = "2.0.0"
