package main

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// A disk is one flat directory. Tests substitute one that can lose power.
type disk interface {
	ReadFile(name string) ([]byte, error)
	// Create opens an empty file for appending, discarding any old content.
	Create(name string) (file, error)
	// Rename replaces a file atomically and durably.
	Rename(from, to string) error
}

type file interface {
	io.WriteCloser
	Sync() error
}

// osDisk is a directory of the real file system.
type osDisk string

func openOSDisk(dir string) (osDisk, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	return osDisk(dir), syncDir(filepath.Dir(filepath.Clean(dir)))
}

func (d osDisk) path(name string) string { return filepath.Join(string(d), name) }

func (d osDisk) ReadFile(name string) ([]byte, error) { return os.ReadFile(d.path(name)) }

func (d osDisk) Create(name string) (file, error) {
	return os.OpenFile(d.path(name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o644)
}

func (d osDisk) Rename(from, to string) error {
	if err := os.Rename(d.path(from), d.path(to)); err != nil {
		return err
	}
	return syncDir(string(d))
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// readIfExists reports whether the file exists, and returns its content.
func readIfExists(d disk, name string) ([]byte, bool, error) {
	data, err := d.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	return data, err == nil, err
}

func writeAndSync(f file, data []byte) error {
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.Sync()
}

// replaceFile gives a file new content, atomically and durably, and returns it
// open for appending.
func replaceFile(d disk, name string, data []byte) (file, error) {
	f, err := d.Create(name + ".tmp")
	if err != nil {
		return nil, err
	}
	if err = writeAndSync(f, data); err == nil {
		err = d.Rename(name+".tmp", name)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// An ioLock is a mutex to hold across disk I/O. It is a channel because
// testing/synctest stops its clock while a goroutine waits for a sync.Mutex.
type ioLock chan struct{}

func newIOLock() ioLock  { return make(ioLock, 1) }
func (l ioLock) Lock()   { l <- struct{}{} }
func (l ioLock) Unlock() { <-l }
