// The test program for Go; see programs.ts. Its argument is the port.
package main

import (
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

func record(r *http.Request, body []byte) {
	headers := map[string]string{"host": r.Host}
	for name, values := range r.Header {
		headers[strings.ToLower(name)] = strings.Join(values, ", ")
	}
	file, err := os.OpenFile("requests.jsonl", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	defer file.Close()
	digest := fmt.Sprintf("%x", sha256.Sum256(body))
	json.NewEncoder(file).Encode(map[string]any{"method": r.Method, "target": r.RequestURI, "headers": headers, "digest": digest})
}

func upgrade(w http.ResponseWriter, r *http.Request) {
	socket, input, _ := w.(http.Hijacker).Hijack()
	defer socket.Close()
	accept := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	head := "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: "
	io.WriteString(socket, head+base64.StdEncoding.EncodeToString(accept[:])+"\r\n\r\n\x81\x05hello")
	if r.URL.RawQuery == "reply" {
		frame := make([]byte, 10)
		io.ReadFull(input, frame)
		socket.Write([]byte{0x81, 4, frame[6] ^ frame[2], frame[7] ^ frame[3], frame[8] ^ frame[4], frame[9] ^ frame[5]})
		input.ReadByte()
	}
}

func serve(w http.ResponseWriter, r *http.Request) {
	route, argument, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	var body []byte
	if route != "early" {
		body, _ = io.ReadAll(r.Body)
	}
	record(r, body)
	switch route {
	case "early":
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	case "socket":
		upgrade(w, r)
	case "stream":
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "data: first\n\n")
		w.(http.Flusher).Flush()
		for _, err := os.Stat("released"); err != nil; _, err = os.Stat("released") {
			time.Sleep(5 * time.Millisecond)
		}
		io.WriteString(w, "data: second\n\n")
	case "cut":
		if argument == "length" {
			w.Header().Set("Content-Length", "100")
		}
		io.WriteString(w, "partial")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	case "status":
		status, _ := strconv.Atoi(argument)
		w.Header().Set("Location", "/echo")
		w.WriteHeader(status)
	case "trailers":
		w.Header().Set("Trailer", "Checksum")
		io.WriteString(w, "body")
		w.Header().Set("Checksum", "abc")
	default:
		if route == "hints" {
			w.Header().Set("Link", "</echo>; rel=help")
			w.WriteHeader(http.StatusEarlyHints)
		}
		w.Header().Set("Content-Type", "text/html")
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		w.Header()["Set-Cookie"] = []string{"a=1", "b=2"}
		w.Write(body)
	}
}

func main() {
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Args[1], http.HandlerFunc(serve)))
}
