// bbolt-server FILE PORT serves a bbolt database to line-protocol.ts, with one commit per request.
// bbolt-server FILE check runs bbolt's consistency check. get.sh builds this file.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"log"
	"net"
	"os"

	bolt "go.etcd.io/bbolt"
)

var bucket = []byte("notes")

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func put(tx *bolt.Tx, words [][]byte) error {
	for i := 0; i+1 < len(words); i += 2 {
		if err := tx.Bucket(bucket).Put(words[i], words[i+1]); err != nil {
			return err
		}
	}
	return nil
}

func serve(db *bolt.DB, client net.Conn) {
	defer client.Close()
	reader := bufio.NewReader(client)
	for {
		line, err := reader.ReadBytes('\n')
		words := bytes.Fields(line)
		if err != nil || len(words) == 0 {
			return
		}
		reply := []byte("+")
		if string(words[0]) == "PUT" {
			must(db.Update(func(tx *bolt.Tx) error { return put(tx, words[1:]) }))
		} else {
			must(db.View(func(tx *bolt.Tx) error {
				return tx.Bucket(bucket).ForEach(func(text, value []byte) error {
					reply = fmt.Appendf(reply, "%s %s ", text, value)
					return nil
				})
			}))
		}
		if _, err := client.Write(append(reply, '\n')); err != nil {
			return
		}
	}
}

func main() {
	db, err := bolt.Open(os.Args[1], 0o600, nil)
	must(err)
	if os.Args[2] == "check" {
		must(db.View(func(tx *bolt.Tx) error { return <-tx.Check() }))
		return
	}
	must(db.Update(func(tx *bolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists(bucket)
		return err
	}))
	listener, err := net.Listen("tcp", "127.0.0.1:"+os.Args[2])
	must(err)
	for {
		client, err := listener.Accept()
		must(err)
		go serve(db, client)
	}
}
