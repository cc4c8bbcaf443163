package paxosd

import (
	"context"
	"errors"
	"fmt"
)

// Database is an application's own database, which the node commits. Handlers change it in an open
// transaction, and neither commit nor roll back. An error from any method terminates the process.
type Database interface {
	// Token returns the stored token, or "" if the database is empty. It reads from the open transaction, if
	// there is one.
	Token() (string, error)
	// Store replaces the stored token in the transaction, and begins one if none is open. It is called before
	// every change, and before the first read after one.
	Store(token string) error
	// Commit commits the transaction.
	Commit() error
}

// RunWithDatabase is [RunApp] or [RunTimedApp] for an application that resumes from its own database after a
// restart. It needs Save and Load, and no First.
func RunWithDatabase[Application App | TimedApp](app Application, database Database) {
	run(func(node string) error { return ServeWithDatabase(context.Background(), node, app, database) })
}

// ServeWithDatabase is [ServeApp] or [ServeTimedApp] for such an application.
func ServeWithDatabase[Application App | TimedApp](
	ctx context.Context, node string, app Application, database Database,
) error {
	timed, isTimed := any(app).(TimedApp)
	plain, _ := any(app).(App)
	if !isTimed {
		timed = plain.timed()
	} else if timed.Later == nil {
		return errLacksLater
	}
	if database == nil || timed.Save == nil || plain.First != 0 {
		return errors.New("a Database requires Save and Load, and cannot be combined with First")
	}
	return timed.connect(ctx, node, 0, &transaction{database: database})
}

// The token that stands for an empty database (spec.md, "Checkpoints").
const emptyDatabase = "new"

var errNoCommits = errors.New("a Database needs a node that requests commits, which this one does not; " +
	"upgrade it, and start this program with --app")

// transaction stores the tokens of a database, and detects a rollback by the loss of the last one.
type transaction struct {
	database Database
	// Empty until the node has requested a commit.
	stored       string
	followsWrite bool
}

// resume returns the token to present to the node.
func (t *transaction) resume() (string, error) {
	token, err := t.database.Token()
	if err != nil {
		return "", fmt.Errorf("cannot read the token from the database: %w", err)
	}
	if token == "" {
		return emptyDatabase, nil
	}
	return token, nil
}

// serve handles a LogResponse and returns the response. It passes all but a commit to apply.
func (t *transaction) serve(m *message, apply func(*message) (*message, error)) (*message, error) {
	if m.Commit != "" {
		return &message{Type: typeAppResponse, Entry: m.Entry, Commit: m.Commit}, t.commit(m)
	}
	// A node that has ignored the token takes the database for empty, and would replay the log.
	if t.stored == "" && m.Load == "" {
		return nil, errNoCommits
	}
	if m.Save != "" || m.Load != "" {
		return apply(m)
	}
	if err := t.open(m); err != nil {
		return nil, err
	}
	response, err := apply(m)
	if err != nil {
		return nil, err
	}
	return response, t.check(m.Entry)
}

// open stores the token that precedes a handler.
func (t *transaction) open(m *message) error {
	followsWrite := t.followsWrite
	t.followsWrite = !m.Read
	switch {
	case !m.Read:
		// If the handler commits, the node does not recognize this token.
		return t.store(fmt.Sprintf("open %d", m.Entry))
	case followsWrite:
		// The write may have committed its token and then changed more, so a rollback would not lose that token.
		return t.store(fmt.Sprintf("read %d", m.Entry))
	}
	return nil
}

func (t *transaction) commit(m *message) error {
	t.followsWrite = false
	if t.stored != "" {
		if err := t.check(m.Entry); err != nil {
			return err
		}
	}
	if err := t.store(m.Commit); err != nil {
		return err
	}
	if err := t.database.Commit(); err != nil {
		return fmt.Errorf("cannot commit the database at entry %d: %w", m.Entry, err)
	}
	return nil
}

func (t *transaction) store(token string) error {
	if err := t.database.Store(token); err != nil {
		return fmt.Errorf("cannot store the token in the database: %w", err)
	}
	t.stored = token
	return nil
}

func (t *transaction) check(entry uint64) error {
	token, err := t.database.Token()
	if err != nil {
		return fmt.Errorf("cannot read the token from the database: %w", err)
	}
	if token != t.stored {
		return fmt.Errorf("the database was rolled back at entry %d, which also undid earlier requests; "+
			"use a savepoint to undo a single request", entry)
	}
	return nil
}
