package main

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
)

// A record on disk is its payload's length and CRC-32, then the payload.
const recordHeader = 8

var errBadRecord = errors.New("incomplete or damaged record")

func appendRecord(buf, payload []byte) []byte {
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(payload)))
	buf = binary.BigEndian.AppendUint32(buf, crc32.ChecksumIEEE(payload))
	return append(buf, payload...)
}

// nextRecord splits the first record off data.
func nextRecord(data []byte) (payload, rest []byte, err error) {
	if len(data) < recordHeader {
		return nil, nil, errBadRecord
	}
	size, sum := int(binary.BigEndian.Uint32(data)), binary.BigEndian.Uint32(data[4:])
	data = data[recordHeader:]
	if size == 0 || size > len(data) || crc32.ChecksumIEEE(data[:size]) != sum {
		return nil, nil, errBadRecord
	}
	return data[:size], data[size:], nil
}

// containsRecord reports whether an intact record starts anywhere in data.
func containsRecord(data []byte) bool {
	for i := range data {
		if _, _, err := nextRecord(data[i:]); err == nil {
			return true
		}
	}
	return false
}
