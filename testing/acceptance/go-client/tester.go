// How stories check and wait. A failed check ends its story with a panic that main.run catches;
// checks are therefore only made in the story's own goroutine.

package main

import (
	"fmt"
	"path/filepath"
	"reflect"
	"runtime"
	"time"

	"github.com/hashicorp/consul/api"
)

// failure is the panic of a story whose check did not hold.
type failure struct{ text string }

// tester has what a story needs while it runs.
type tester struct {
	client *api.Client
	// name is the story's own, and the beginning of all that it writes.
	name     string
	cleaners []func()
}

// fail ends the story; the message begins with the line in the story.
func (t *tester) fail(format string, arguments ...any) {
	position := ""
	for depth := 1; depth < 10; depth++ {
		_, file, line, ok := runtime.Caller(depth)
		if ok && filepath.Base(file) != "tester.go" {
			position = fmt.Sprintf("%s:%d: ", filepath.Base(file), line)
			break
		}
	}
	panic(failure{position + fmt.Sprintf(format, arguments...)})
}

// must is for calls that may not fail.
func (t *tester) must(err error) {
	if err != nil {
		t.fail("unexpected error: %v", err)
	}
}

// holds is for plain conditions; what says what was expected.
func (t *tester) holds(condition bool, what string, arguments ...any) {
	if !condition {
		t.fail("expected "+what, arguments...)
	}
}

// equal compares by content.
func (t *tester) equal(actual, expected any) {
	if !reflect.DeepEqual(actual, expected) {
		t.fail("got %#v, expected %#v", actual, expected)
	}
}

// eventually repeats a check until it holds.
func (t *tester) eventually(what string, isSo func() bool) {
	for deadline := time.Now().Add(storyTimeMax / 2); !isSo(); time.Sleep(10 * time.Millisecond) {
		t.holds(time.Now().Before(deadline), "that %s", what)
	}
}

// later runs clean-up work when the story has ended, whether or not it passed.
func (t *tester) later(clean func()) {
	t.cleaners = append(t.cleaners, clean)
}

func (t *tester) cleanUp() {
	for _, clean := range t.cleaners {
		clean()
	}
}

// within waits for the next value of a channel, or for its close, which returns the zero value.
func within[T any](t *tester, channel <-chan T, what string) T {
	return withinTime(t, answerTimeMax, channel, what)
}

// withinTime is within for what the client itself makes slow.
func withinTime[T any](t *tester, limit time.Duration, channel <-chan T, what string) T {
	select {
	case value := <-channel:
		return value
	case <-time.After(limit):
		t.fail("after %v, still waiting for %s", limit, what)
		panic("unreachable")
	}
}

// quiet reports whether a channel is open and has no value waiting.
func quiet[T any](channel <-chan T) bool {
	select {
	case <-channel:
		return false
	default:
		return true
	}
}

// session makes a session that lives until the story ends.
func (t *tester) session(entry api.SessionEntry) string {
	id, _, err := t.client.Session().Create(&entry, nil)
	t.must(err)
	t.later(func() { t.client.Session().Destroy(id, nil) })
	return id
}

// register writes one catalog entry whose node is gone when the story ends.
func (t *tester) register(registration api.CatalogRegistration) {
	_, err := t.client.Catalog().Register(&registration, nil)
	t.must(err)
	t.later(func() {
		t.client.Catalog().Deregister(&api.CatalogDeregistration{Node: registration.Node}, nil)
	})
}

// setCheck writes the status of a check of a node, or of a service of it.
func (t *tester) setCheck(node, check, service, status string) {
	t.register(api.CatalogRegistration{
		Node: node, Address: "127.0.3.1", SkipNodeUpdate: true,
		Check: &api.AgentCheck{Node: node, CheckID: check, Name: check, ServiceID: service, Status: status},
	})
}
