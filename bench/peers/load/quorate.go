// Quorate's API over HTTP/1.1. Watches use each server's own state, as etcd's do.

package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
)

type quorate struct {
	connection net.Conn
	reader     *bufio.Reader
}

type entry struct {
	Value       []byte
	ModifyIndex uint64
}

func dialQuorate(address string) client {
	connection := must(net.Dial("tcp", address))
	return quorate{connection, bufio.NewReader(connection)}
}

func (q quorate) request(method, path string, body []byte) []byte {
	url := fmt.Sprintf("http://%s/v1/kv/%s", q.connection.RemoteAddr(), path)
	check(must(http.NewRequest(method, url, bytes.NewReader(body))).Write(q.connection))
	answer := must(http.ReadResponse(q.reader, nil))
	text := must(io.ReadAll(answer.Body))
	if answer.StatusCode != http.StatusOK {
		log.Fatalf("%s %s: %s %s", method, url, answer.Status, text)
	}
	return text
}

func (q quorate) read(path string) entry {
	var entries [1]entry
	check(json.Unmarshal(q.request("GET", path, nil), &entries))
	return entries[0]
}

func (q quorate) put(key string, value []byte) {
	if answer := q.request("PUT", key, value); !bytes.HasPrefix(answer, []byte("true")) {
		log.Fatalf("PUT %s: %s", key, answer)
	}
}

func (q quorate) get(key string) []byte { return q.read(key).Value }

func (q quorate) getConsistent(key string) []byte { return q.read(key + "?consistent").Value }

func (q quorate) watch(key string) func() []byte {
	index := q.read(key + "?consistent").ModifyIndex
	return func() []byte {
		for {
			if next := q.read(fmt.Sprintf("%s?stale&index=%d", key, index)); next.ModifyIndex > index {
				index = next.ModifyIndex
				return next.Value
			}
		}
	}
}

func (q quorate) stream(key string) func() []byte {
	// After this read, the server has applied all earlier writes.
	q.getConsistent(key)
	url := fmt.Sprintf("http://%s/v1/changes?stale&prefix=%s", q.connection.RemoteAddr(), key)
	check(must(http.NewRequest("GET", url, nil)).Write(q.connection))
	events := bufio.NewReader(must(http.ReadResponse(q.reader, nil)).Body)
	next := func() []byte {
		for {
			data, isData := bytes.CutPrefix(must(events.ReadSlice('\n')), []byte("data: "))
			if !isData {
				continue
			}
			var event struct{ Prefixes []struct{ Written []entry } }
			check(json.Unmarshal(data, &event))
			if len(event.Prefixes) > 0 {
				return event.Prefixes[0].Written[0].Value
			}
		}
	}
	// The snapshot.
	next()
	return next
}
