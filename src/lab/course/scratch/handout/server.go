// A Raft server. EXERCISE.md describes the events and the answers.
package main

import (
	"encoding/json"
	"os"
)

// TODO: design your messages and your records. Only fields with a capital letter are encoded.
type Message struct {
	Type string `json:"type"`
	Term int    `json:"term"`
}
type Record struct{}

type Request struct {
	ID, Client, Serial int
	Op, Key, Value     string
}

type Event struct {
	Seq, Random, ID, From, Count int
	Event                        string
	Servers                      []int
	Disk                         []Record
	Picture                      bool
	Message                      Message
	Request                      Request
}

type Object = map[string]any

// Keep all state in the Server. A crash replaces it with a new one.
type Server struct {
	me, term, random int // Each event brings a new random number.
	servers          []int
	role             string
	hasPicture       bool
	answer           Object // For `snapshots`, set "replace" and "restore" here.
}

// TODO: start the election timer. For `persistence`, recover from the records.
func (s *Server) onStart(disk []Record) {}

// TODO: start an election, or send heartbeats, when it is time.
func (s *Server) onTick() {}

// TODO: handle the messages that you have designed.
func (s *Server) onMessage(from int, message Message) {}

// TODO: serve a set for `replication`, and a get for `reads`.
func (s *Server) onRequest(request Request) { s.refuse(request.ID, "not the leader") }

// TODO: for `persistence`, do what had to wait for the first `count` records.
func (s *Server) onDurable(count int) {}

// TODO: with this, the report can name your first mistake. "log" has each entry's term.
func (s *Server) state() Object { return Object{"log": []int{}, "commit_index": 0, "voted_for": 0} }

func (s *Server) send(to int, it Message)   { s.add("send", Object{"to": to, "message": it}) }
func (s *Server) write(record Record)       { s.add("write", record) }
func (s *Server) reportApplied(id int)      { s.add("apply", id) }
func (s *Server) reply(id int, it *string)  { s.add("reply", Object{"id": id, "value": it}) }
func (s *Server) refuse(id int, why string) { s.add("reply", Object{"id": id, "error": why}) }

// The item is encoded at once, so you may change your log afterwards.
func (s *Server) add(field string, item any) {
	encoded, err := json.Marshal(item)
	check(err)
	items, _ := s.answer[field].([]json.RawMessage)
	s.answer[field] = append(items, encoded)
}

func main() {
	events, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	os.Stdout = os.Stderr // From here on, you can debug with fmt.Println.
	for s := new(Server); events.More(); {
		var event Event
		check(events.Decode(&event))
		if event.Event == "start" {
			s = &Server{me: event.ID, servers: event.Servers, hasPicture: event.Picture}
			s.role = "follower"
		}
		s.random, s.answer = event.Random, Object{"seq": event.Seq}
		switch event.Event {
		case "start":
			s.onStart(event.Disk)
		case "tick":
			s.onTick()
		case "message":
			s.onMessage(event.From, event.Message)
		case "request":
			s.onRequest(event.Request)
		case "durable":
			s.onDurable(event.Count)
		}
		s.answer["role"], s.answer["term"] = s.role, s.term
		if s.hasPicture {
			s.answer["state"] = s.state()
		}
		check(answers.Encode(s.answer))
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
