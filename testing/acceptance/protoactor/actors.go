// The actors of a node. Their messages are protobuf's well-known wrappers, so nothing has to be generated.

package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// echo answers a number with the same number, and a text with the text, the header `trace` and how many notes it has
// had. A note is a message of bytes, and has no answer.
type echo struct{ notes int }

var echoProps = actor.PropsFromProducer(func() actor.Actor { return &echo{} })

func (e *echo) Receive(context actor.Context) {
	switch message := context.Message().(type) {
	case *wrapperspb.UInt64Value:
		context.Respond(message)
	case *wrapperspb.BytesValue:
		e.notes++
	case *wrapperspb.StringValue:
		trace := ""
		if header := context.MessageHeader(); header != nil {
			trace = header.Get("trace")
		}
		context.Respond(wrapperspb.String(fmt.Sprintf("%s trace=%s notes=%d", message.Value, trace, e.notes)))
	}
}

// The messages of a watcher. It answers each when it has passed it on.
type (
	watch   struct{ who *actor.PID }
	unwatch struct{ who *actor.PID }
)

// watcherProps is for an actor that watches others, and reports each end as "name reason".
func watcherProps(ends chan<- string) *actor.Props {
	return actor.PropsFromFunc(func(context actor.Context) {
		switch message := context.Message().(type) {
		case watch:
			context.Watch(message.who)
			context.Respond(message)
		case unwatch:
			context.Unwatch(message.who)
			context.Respond(message)
		case *actor.Terminated:
			ends <- message.Who.Id + " " + strings.ToLower(message.Why.String())
		}
	})
}

// pingPong sends the numbers below `count` to an echo, with `inFlight` of them unanswered at a time. It fails unless
// all come back, in order.
func pingPong(system *actor.ActorSystem, target *actor.PID, count, inFlight uint64) error {
	done := make(chan error, 1)
	var sent, received uint64
	send := func(context actor.Context) {
		for ; sent < count && sent-received < inFlight; sent++ {
			context.Request(target, wrapperspb.UInt64(sent))
		}
	}
	end := func(context actor.Context, err error) {
		context.Stop(context.Self())
		done <- err
	}
	system.Root.Spawn(actor.PropsFromFunc(func(context actor.Context) {
		switch message := context.Message().(type) {
		case *actor.Started:
			send(context)
		case *actor.DeadLetterResponse:
			end(context, actor.ErrDeadLetter)
		case *wrapperspb.UInt64Value:
			if message.Value != received {
				end(context, fmt.Errorf("%d came instead of %d", message.Value, received))
			} else if received++; received == count {
				end(context, nil)
			} else {
				send(context)
			}
		}
	}))
	select {
	case err := <-done:
		return err
	case <-time.After(pingPongTimeout):
		return actor.ErrTimeout
	}
}
