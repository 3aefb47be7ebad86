// Waits in every usual way: first for an hour, then for 50 ms. Prints "NAME SECONDS-ASKED SECONDS-WAITED" for each.
package main

import (
	"context"
	"fmt"
	"os"
	"time"
)

var ways = map[string]func(time.Duration){
	"sleep":  time.Sleep,
	"ticker": func(length time.Duration) { <-time.NewTicker(length).C },
	"context": func(length time.Duration) {
		limited, cancel := context.WithTimeout(context.Background(), length)
		defer cancel()
		<-limited.Done()
	},
	"read": func(length time.Duration) {
		reader, writer, _ := os.Pipe()
		defer writer.Close()
		reader.SetReadDeadline(time.Now().Add(length))
		reader.Read(make([]byte, 1))
	},
}

func main() {
	fmt.Println("ways", len(ways))
	for name, wait := range ways {
		go func() {
			for _, length := range []time.Duration{time.Hour, 50 * time.Millisecond} {
				began := time.Now()
				wait(length)
				fmt.Println(name, length.Seconds(), time.Since(began).Seconds())
			}
		}()
	}
	time.Sleep(1000 * time.Hour)
}
