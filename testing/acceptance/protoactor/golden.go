// The bytes of the wire's messages, for crates/actor/tests/protoactor/golden.txt.
//
// The old dialect is written by the module's own types. The module proxy has no release with the new dialect. So its
// bytes are written by Go's protobuf library, from the module's schema with the two changes that make that dialect.

package main

import (
	"fmt"
	"slices"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A batch with every field, and a place for its targets.
const batch = `message_batch {
	type_names: ["demo.Ping", "actor.Stop"]
	targets: [%s]
	envelopes { message_data: "\x08\x01" }
	envelopes {
		message_data: "{}" target: 1 sender: 1 serializer_id: 1 target_request_id: 7 sender_request_id: 300
		message_header { header_data { key: "a" value: "1" } header_data { key: "b" value: "2" } }
	}
	envelopes { type_id: 1 sender: 1 }
	senders { Address: "10.0.0.1:8090" Id: "future$1" }
}`

const (
	oldTargets = `{ Address: "10.0.0.2:8090" Id: "echo" }, { Address: "10.0.0.2:8090" Id: "activator/Remote$a" }`
	newTargets = `"echo", "activator/Remote$a"`
	connect    = `connect_request { server_connection { SystemId: "member-1" Address: "10.0.0.1:8090" %s } }`
	pid        = `{ Address: "10.0.0.1:8090" Id: "a" request_id: 5 }`
)

func printGolden() {
	fmt.Println("# Written by `UPDATE=1 testing/acceptance/protoactor/run`; golden.go there says how.")
	newMessage := newDialect()
	show("old-batch", &remote.RemoteMessage{}, fmt.Sprintf(batch, oldTargets))
	show("new-batch", dynamicpb.NewMessage(newMessage), fmt.Sprintf(batch, newTargets))
	show("old-connect", &remote.RemoteMessage{}, fmt.Sprintf(connect, ""))
	show("new-connect", dynamicpb.NewMessage(newMessage), fmt.Sprintf(connect, `block_list: ["member-2", "member-3"]`))
	show("client-connect", &remote.RemoteMessage{}, `connect_request { client_connection { SystemId: "client-1" } }`)
	show("connected", &remote.RemoteMessage{}, `connect_response { member_id: "member-2" blocked: true }`)
	show("disconnect", &remote.RemoteMessage{}, `disconnect_request {}`)
	show("watch", &actor.Watch{}, "Watcher "+pid)
	show("unwatch", &actor.Unwatch{}, "Watcher "+pid)
	show("terminated", &actor.Terminated{}, "who "+pid+" Why: NotFound")
	show("touched", &actor.Touched{}, "who "+pid)
	show("dead-letter", &actor.DeadLetterResponse{}, "Target "+pid)
	show("spawn", &remote.ActorPidRequest{}, `name: "a" kind: "echo"`)
	show("spawned", &remote.ActorPidResponse{}, "pid "+pid+" status_code: 3")
	show("list", &remote.ListProcessesRequest{}, `pattern: "^a" type: MatchRegex`)
	show("listed", &remote.ListProcessesResponse{}, "pids "+pid)
	show("diagnose", &remote.GetProcessDiagnosticsRequest{}, "pid "+pid)
	show("diagnosed", &remote.GetProcessDiagnosticsResponse{}, `diagnostics_string: "fine"`)
}

func show(name string, message proto.Message, text string) {
	if err := prototext.Unmarshal([]byte(text), message); err != nil {
		panic(err)
	}
	fmt.Printf("%s %x\n", name, must(proto.MarshalOptions{Deterministic: true}.Marshal(message)))
}

// newDialect is `RemoteMessage` with targets that are strings, and a block list in `ServerConnection`.
func newDialect() protoreflect.MessageDescriptor {
	file := protodesc.ToFileDescriptorProto(remote.File_remote_proto)
	message := func(name string) *descriptorpb.DescriptorProto {
		isNamed := func(message *descriptorpb.DescriptorProto) bool { return message.GetName() == name }
		return file.MessageType[slices.IndexFunc(file.MessageType, isNamed)]
	}
	message("MessageBatch").Field[1] = repeatedString("targets", 2)
	message("ServerConnection").Field = append(message("ServerConnection").Field, repeatedString("block_list", 3))
	return must(protodesc.NewFile(file, protoregistry.GlobalFiles)).Messages().ByName("RemoteMessage")
}

func repeatedString(name string, number int32) *descriptorpb.FieldDescriptorProto {
	return &descriptorpb.FieldDescriptorProto{
		Name:   &name,
		Number: &number,
		Label:  descriptorpb.FieldDescriptorProto_LABEL_REPEATED.Enum(),
		Type:   descriptorpb.FieldDescriptorProto_TYPE_STRING.Enum(),
	}
}
