// Protobuf without a schema: callers name the fields by their numbers.

package main

import (
	"encoding/binary"
	"log"
	"slices"
)

// The wire types.
const (
	varint    = 0
	fixed64   = 1
	delimited = 2
	fixed32   = 5
)

type message []byte

func (m message) withBytes(field int, value []byte) message {
	m = binary.AppendUvarint(m, uint64(field<<3|delimited))
	return append(binary.AppendUvarint(m, uint64(len(value))), value...)
}

func (m message) withText(field int, value string) message { return m.withBytes(field, []byte(value)) }

func (m message) withNumber(field int, value uint64) message {
	return binary.AppendUvarint(binary.AppendUvarint(m, uint64(field<<3|varint)), value)
}

// cut splits off the first field. The value of a number stays encoded.
func (m message) cut() (field int, value, rest message) {
	tag, size := binary.Uvarint(m)
	m = m[size:]
	switch tag & 7 {
	case varint:
		_, size = binary.Uvarint(m)
	case fixed64:
		size = 8
	case fixed32:
		size = 4
	case delimited:
		length, prefix := binary.Uvarint(m)
		m, size = m[prefix:], int(length)
	default:
		log.Fatalf("a response has the unknown wire type %d", tag&7)
	}
	return int(tag >> 3), m[:size], m[size:]
}

// each visits all values at the end of a path of nested fields, any of which may be repeated.
func (m message) each(path []int, visit func(message)) {
	if len(path) == 0 {
		visit(m)
		return
	}
	for len(m) > 0 {
		field, value, rest := m.cut()
		if field == path[0] {
			value.each(path[1:], visit)
		}
		m = rest
	}
}

// at returns the last value at the end of a path, or nil.
func (m message) at(path ...int) (found message) {
	m.each(path, func(value message) { found = value })
	return found
}

func (m message) is(number byte) bool { return slices.Equal(m, message{number}) }
