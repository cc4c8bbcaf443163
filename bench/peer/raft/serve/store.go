package serve

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"io"
	"maps"
	"sync"
)

// Store is the replicated state: a map.
type Store struct {
	mutex  sync.RWMutex
	values map[string][]byte
}

// NewStore returns an empty Store.
func NewStore() *Store {
	return &Store{values: map[string][]byte{}}
}

// Apply executes a logged command and returns the key's new value.
func (s *Store) Apply(command []byte) ([]byte, error) {
	key, value, ok := bytes.Cut(command, beforeValue)
	if !ok {
		return nil, fmt.Errorf("invalid command: %.40q", command)
	}
	// The library owns the command's bytes.
	value = bytes.Clone(value)
	s.mutex.Lock()
	s.values[string(key)] = value
	s.mutex.Unlock()
	return value, nil
}

func (s *Store) get(key []byte) []byte {
	s.mutex.RLock()
	defer s.mutex.RUnlock()
	return s.values[string(key)]
}

// Copy returns the current state, for a snapshot. Values are immutable and therefore shared.
func (s *Store) Copy() *Store {
	s.mutex.RLock()
	defer s.mutex.RUnlock()
	return &Store{values: maps.Clone(s.values)}
}

// Save serializes the store, which must not change meanwhile.
func (s *Store) Save(to io.Writer) error {
	return gob.NewEncoder(to).Encode(s.values)
}

// Load replaces the state with a saved one.
func (s *Store) Load(from io.Reader) error {
	values := map[string][]byte{}
	if err := gob.NewDecoder(from).Decode(&values); err != nil {
		return err
	}
	for key, value := range values {
		if value == nil { // which is how empty ones are read
			values[key] = []byte{}
		}
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.values = values
	return nil
}
