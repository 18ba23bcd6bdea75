// Writes with go-redis until it is killed. workload.py gives it its settings as JSON.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// A change of the master finds several commands in flight.
const writers = 8

type task struct {
	Servers []struct {
		Host string
		Port int
	}
	// Zero leaves the library's defaults.
	TimeoutMs int `json:"timeout_ms"`
}

func main() {
	var settings task
	if err := json.Unmarshal([]byte(os.Args[1]), &settings); err != nil {
		log.Fatal(err)
	}
	intervalMs, err := strconv.Atoi(os.Getenv("WRITER_INTERVAL_MS"))
	if err != nil {
		log.Fatal(err)
	}
	options := &redis.FailoverOptions{MasterName: "mymaster"}
	for _, server := range settings.Servers {
		address := fmt.Sprintf("%s:%d", server.Host, server.Port)
		options.SentinelAddrs = append(options.SentinelAddrs, address)
	}
	if settings.TimeoutMs > 0 {
		options.DialTimeout = time.Duration(settings.TimeoutMs) * time.Millisecond
		options.ReadTimeout = options.DialTimeout
		options.MaxRetries = -1
	}
	client := redis.NewFailoverClient(options)

	var last atomic.Int64
	for i := 0; i < writers; i++ {
		go func() {
			for {
				time.Sleep(time.Duration(intervalMs) * time.Millisecond)
				number := last.Add(1)
				err := client.RPush(context.Background(), os.Getenv("WRITER_KEY"), number).Err()
				if err != nil {
					fmt.Println("error:", err)
				} else {
					fmt.Println("ok", number)
				}
			}
		}()
	}
	select {}
}
