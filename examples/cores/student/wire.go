package main

// Arguments and replies travel in gob, as in the course. A new gob stream for each message would take much of a run's
// time, so each type keeps its stream, and each message repeats the beginning of it, which describes the type.

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"fmt"
	"reflect"
)

type stream struct {
	bytes.Buffer
	beginning []byte // nil if this type needs a new stream for each message
	encoder   *gob.Encoder
	decoder   *gob.Decoder
}

var (
	sending   = map[reflect.Type]*stream{}
	receiving = map[string]*stream{} // by their beginnings
)

func newStream() *stream {
	s := &stream{}
	s.encoder, s.decoder = gob.NewEncoder(s), gob.NewDecoder(s)
	return s
}

func (s *stream) encode(value any) []byte {
	if err := s.encoder.Encode(value); err != nil {
		panic(fmt.Sprintf("%T cannot be sent: %v", value, err))
	}
	return bytes.Clone(s.Next(s.Len()))
}

// encode appends the length of a beginning, the beginning and the value.
func encode(to []byte, value any) []byte {
	kind := reflect.Indirect(reflect.ValueOf(value)).Type()
	s := sending[kind]
	if s == nil {
		s = newStream()
		s.beginning, sending[kind] = s.encode(reflect.New(kind).Interface()), s
	}
	if s.beginning != nil {
		// If the two differ, the first described a further type, such as that of a command. Only this receiver would know it.
		if data := s.encode(value); bytes.Equal(data, s.encode(value)) {
			return append(append(binary.AppendUvarint(to, uint64(len(s.beginning))), s.beginning...), data...)
		}
		s.beginning = nil
	}
	return append(append(to, 0), newStream().encode(value)...)
}

func decode(data []byte, into any) {
	size, read := binary.Uvarint(data)
	beginning, value := data[read:][:size], data[read:][size:]
	s := receiving[string(beginning)]
	if s == nil {
		if s = newStream(); size > 0 {
			s.Write(beginning)
			s.decoder.Decode(nil)
			receiving[string(beginning)] = s
		}
	}
	s.Write(value)
	if err := s.decoder.Decode(into); err != nil {
		panic(fmt.Sprintf("the types of a Call and of its handler do not fit, at %T: %v", into, err))
	}
}
