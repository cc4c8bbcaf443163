// Usage: writer DATABASE SCRIPT. It repeats a script of scripts.ts with the Go port of SQLite.
package main

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	_ "modernc.org/sqlite"
	sqlite "modernc.org/sqlite/lib"
)

type request struct {
	Options    string
	Statements []string
	Rest       int
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func serve(path string, one request) {
	db, err := sql.Open("sqlite", "file:"+path+"?"+one.Options)
	check(err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	for _, statement := range one.Statements {
		_, err := db.Exec(statement)
		if err != nil && strings.Contains(err.Error(), "lock") {
			return
		}
		check(err)
	}
}

func main() {
	fmt.Println(sqlite.SQLITE_VERSION)
	script, err := os.ReadFile(os.Args[2])
	check(err)
	var requests []request
	check(json.Unmarshal(script, &requests))
	for parent, index := os.Getppid(), 0; os.Getppid() == parent; index++ {
		one := requests[index%len(requests)]
		serve(os.Args[1], one)
		time.Sleep(time.Duration(one.Rest) * time.Millisecond)
	}
}
