// A node that obeys commands. It prints "ready", then one line for each line that it reads. Our example
// `protoactor_node` obeys the same commands, so that one story can be told in both directions.

package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	// Only a failure takes this long. It is more than the five attempts of protoactor-go to connect.
	timeout         = 15 * time.Second
	pingPongTimeout = 3 * time.Minute
	// More than any story leaves unread.
	endsMax = 64
)

type node struct {
	system  *actor.ActorSystem
	remote  *remote.Remote
	cluster *cluster.Cluster
	watcher *actor.PID
	ends    chan string
}

func startNode(system *actor.ActorSystem, port int, options ...remote.ConfigOption) *node {
	endpoint := remote.NewRemote(system, remote.Configure(host, port, options...))
	endpoint.Register("echo", echoProps)
	endpoint.Start()
	return newNode(system, endpoint)
}

// mutualTLS makes both ends of each connection show a certificate from the authority in the file `ca`.
func mutualTLS(ca, certificate, key string) []remote.ConfigOption {
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(must(os.ReadFile(ca)))
	secure := credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(certificate, key))},
		RootCAs:      authorities,
		ClientCAs:    authorities,
		ClientAuth:   tls.RequireAndVerifyClientCert,
	})
	return []remote.ConfigOption{
		remote.WithServerOptions(grpc.Creds(secure)),
		remote.WithDialOptions(grpc.WithTransportCredentials(secure)),
	}
}

// unknownMessage has a type that is in no program's registry.
func unknownMessage() proto.Message {
	file := &descriptorpb.FileDescriptorProto{
		Name:        proto.String("unknown.proto"),
		MessageType: []*descriptorpb.DescriptorProto{{Name: proto.String("Unknown")}},
	}
	return dynamicpb.NewMessage(must(protodesc.NewFile(file, nil)).Messages().Get(0))
}

func newNode(system *actor.ActorSystem, endpoint *remote.Remote) *node {
	must(system.Root.SpawnNamed(echoProps, "echo"))
	ends := make(chan string, endsMax)
	return &node{system: system, remote: endpoint, watcher: system.Root.Spawn(watcherProps(ends)), ends: ends}
}

func (n *node) obey() {
	fmt.Println("ready", n.system.Address())
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch answer, err := n.run(words[0], words[1:]); {
		case errors.Is(err, actor.ErrDeadLetter):
			fmt.Println("undelivered")
		case err != nil:
			fmt.Println("error:", err)
		default:
			fmt.Println(answer)
		}
	}
}

func (n *node) run(command string, words []string) (string, error) {
	switch command {
	case "id":
		return n.system.ID, nil
	case "block":
		n.remote.BlockList().Block(words[0])
		return "ok", nil
	case "leave":
		n.remote.Shutdown(true)
		return "ok", nil
	case "members":
		return n.members(), nil
	case "gossip":
		return n.gossip(words[0])
	case "spawn":
		return n.spawn(words[0], words[1], words[2])
	case "list":
		return list(words[0], words[1], words[2])
	case "terminated":
		select {
		case end := <-n.ends:
			return end, nil
		case <-time.After(timeout):
			return "", actor.ErrTimeout
		}
	}
	return n.runAt(actor.NewPID(words[0], words[1]), command, words[2:])
}

// runAt runs the commands that start with an actor's address and name.
func (n *node) runAt(target *actor.PID, command string, words []string) (string, error) {
	root := n.system.Root
	switch command {
	case "ask":
		return n.ask(target, wrapperspb.String(words[0]), words[1:])
	case "ask-unknown":
		return n.ask(target, unknownMessage(), nil)
	case "send-unknown":
		root.Send(target, unknownMessage())
	case "touch":
		return n.ask(target, &actor.Touch{}, nil)
	case "note":
		for range number(words[0]) {
			root.Send(target, wrapperspb.Bytes(make([]byte, number(words[1]))))
		}
	case "stop":
		root.Stop(target)
	case "poison":
		root.Poison(target)
	case "watch":
		return "ok", root.RequestFuture(n.watcher, watch{target}, timeout).Wait()
	case "unwatch":
		return "ok", root.RequestFuture(n.watcher, unwatch{target}, timeout).Wait()
	case "ping-pong":
		return "ok", pingPong(n.system, target, uint64(number(words[0])), uint64(number(words[1])))
	case "diagnose":
		return diagnose(target)
	default:
		return "", fmt.Errorf("unknown command %s", command)
	}
	return "ok", nil
}

// ask sends a request, with the header `trace` if one is given.
func (n *node) ask(target *actor.PID, message any, trace []string) (string, error) {
	future := actor.NewFuture(n.system, timeout)
	envelope := &actor.MessageEnvelope{Message: message, Sender: future.PID()}
	for _, value := range trace {
		envelope.SetHeader("trace", value)
	}
	n.system.Root.Send(target, envelope)
	answer, err := future.Result()
	switch answer := answer.(type) {
	case *wrapperspb.StringValue:
		return answer.Value, nil
	case *actor.Touched:
		return answer.Who.Address + " " + answer.Who.Id, nil
	}
	return fmt.Sprintf("%T", answer), err
}

func (n *node) spawn(address, kind, name string) (string, error) {
	response, err := n.remote.SpawnNamed(address, strings.TrimPrefix(name, "-"), kind, timeout)
	if err != nil {
		return "", err
	}
	switch remote.ResponseStatusCode(response.StatusCode) {
	case remote.ResponseStatusCodeOK:
		return "spawned " + response.Pid.Id, nil
	case remote.ResponseStatusCodePROCESSNAMEALREADYEXIST:
		return "taken " + response.Pid.Id, nil
	}
	return "refused", nil
}

func list(address, match, pattern string) (string, error) {
	return call(address, func(deadline context.Context, client remote.RemotingClient) (string, error) {
		matchType := remote.ListProcessesMatchType(remote.ListProcessesMatchType_value[match])
		response, err := client.ListProcesses(deadline, &remote.ListProcessesRequest{Pattern: pattern, Type: matchType})
		names := []string{}
		for _, pid := range response.GetPids() {
			names = append(names, pid.Address+"/"+pid.Id)
		}
		return strings.Join(names, " "), err
	})
}

func diagnose(pid *actor.PID) (string, error) {
	return call(pid.Address, func(deadline context.Context, client remote.RemotingClient) (string, error) {
		response, err := client.GetProcessDiagnostics(deadline, &remote.GetProcessDiagnosticsRequest{Pid: pid})
		return response.GetDiagnosticsString(), err
	})
}

// call uses the module's own gRPC client, on a new connection.
func call(address string, method func(context.Context, remote.RemotingClient) (string, error)) (string, error) {
	connection := must(grpc.Dial(address, grpc.WithTransportCredentials(insecure.NewCredentials())))
	defer connection.Close()
	deadline, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return method(deadline, remote.NewRemotingClient(connection))
}
