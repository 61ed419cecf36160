// One gRPC call on its own HTTP/2 connection. The frames are written here, so that a change costs one read and one write.
// net/http would pass each message through several goroutines, and that time would count as the agent's latency.

package main

import (
	"bufio"
	"encoding/binary"
	"io"
	"log"
	"net"
)

const (
	preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	method  = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources"
	// The ids of the connection and of its only stream.
	connectionID, streamID = 0, 1
	// HTTP/2's defaults.
	frameBytesMax, initialWindow = 16_384, 65_535
	// Far more than a run sends to one stream, so it is never refilled.
	receiveWindow = 1 << 28
	// A frame's header, and the prefix of a gRPC message.
	headerBytes, prefixBytes = 9, 5
)

// Frame types, flags and the one setting that matters here, from RFC 9113.
const (
	data, headers, reset, settings, ping, goAway, windowUpdate = 0, 1, 3, 4, 6, 7, 8
	endStream, ack, endHeaders, padded                         = 1, 1, 4, 8
	initialWindowSetting                                       = 4
)

type stream struct {
	socket net.Conn
	reader *bufio.Reader
	// Frames for the next write, gRPC messages that wait for flow control, and the start of the next response.
	frames, unsent, received []byte
	// How much may be sent, by id, and the size that the stream's window started with.
	windows       [2]int
	initialWindow int
}

func dial(address, token string) *stream {
	socket, err := net.Dial("tcp", address)
	check(err)
	s := &stream{socket: socket, reader: bufio.NewReaderSize(socket, headerBytes+frameBytesMax), frames: []byte(preface)}
	s.windows, s.initialWindow = [2]int{initialWindow, initialWindow}, initialWindow
	s.queue(settings, 0, connectionID, binary.BigEndian.AppendUint32([]byte{0, initialWindowSetting}, receiveWindow))
	s.queue(windowUpdate, 0, connectionID, binary.BigEndian.AppendUint32(nil, receiveWindow))
	var block []byte
	for _, header := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", method}, {":authority", "local_agent"},
		{"te", "trailers"}, {"content-type", "application/grpc"}, {"x-consul-token", token},
	} {
		// HPACK's plain literal. A length below 127 takes one byte.
		block = append(block, 0)
		for _, text := range header {
			block = append(append(block, byte(len(text))), text...)
		}
	}
	s.queue(headers, endHeaders, streamID, block)
	return s
}

func (s *stream) queue(kind, flags, id byte, payload []byte) {
	s.frames = append(s.frames, 0, byte(len(payload)>>8), byte(len(payload)), kind, flags, 0, 0, 0, id)
	s.frames = append(s.frames, payload...)
}

// send adds a request to the next flush.
func (s *stream) send(request message) {
	s.unsent = append(binary.BigEndian.AppendUint32(append(s.unsent, 0), uint32(len(request))), request...)
}

// flush writes as much as flow control allows. The rest follows while receive waits.
func (s *stream) flush() {
	for {
		size := min(len(s.unsent), frameBytesMax, s.windows[connectionID], s.windows[streamID])
		if size <= 0 {
			break
		}
		s.queue(data, 0, streamID, s.unsent[:size])
		s.unsent = s.unsent[size:]
		s.windows[connectionID] -= size
		s.windows[streamID] -= size
	}
	if len(s.frames) > 0 {
		_, err := s.socket.Write(s.frames)
		check(err)
		s.frames = s.frames[:0]
	}
}

// receive waits for the next response.
func (s *stream) receive() message {
	for {
		if len(s.received) >= prefixBytes {
			if end := prefixBytes + int(binary.BigEndian.Uint32(s.received[1:])); end <= len(s.received) {
				response := s.received[prefixBytes:end]
				s.received = s.received[end:]
				return response
			}
		}
		if s.reader.Buffered() == 0 {
			s.flush()
		}
		s.readFrame()
	}
}

func (s *stream) readFrame() {
	var header [headerBytes]byte
	_, err := io.ReadFull(s.reader, header[:])
	check(err)
	kind, flags, id := header[3], header[4], header[8]
	payload, err := s.reader.Peek(int(binary.BigEndian.Uint32(header[:]) >> 8))
	check(err)
	switch {
	case kind == reset, kind == goAway, kind <= headers && flags&endStream != 0:
		log.Fatal("the agent has ended a stream; its log may say why")
	case kind == data && flags&padded != 0:
		log.Fatal("padded frames are not supported")
	case kind == data:
		s.received = append(s.received, payload...)
	case kind == windowUpdate:
		s.windows[id] += int(binary.BigEndian.Uint32(payload))
	case kind == ping && flags&ack == 0:
		s.queue(ping, ack, connectionID, payload)
	case kind == settings && flags&ack == 0:
		s.apply(payload)
		s.queue(settings, ack, connectionID, nil)
	}
	_, err = s.reader.Discard(len(payload))
	check(err)
}

// apply reads settings, each of which has two bytes for its id and four for its value.
func (s *stream) apply(list []byte) {
	for ; len(list) > 0; list = list[6:] {
		if binary.BigEndian.Uint16(list) == initialWindowSetting {
			size := int(binary.BigEndian.Uint32(list[2:]))
			s.windows[streamID] += size - s.initialWindow
			s.initialWindow = size
		}
	}
}
