// Reads its clocks without pause in several threads, and panics if one goes back. SIGUSR1 prints them.
package main

import (
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"
)

func main() {
	asked := make(chan os.Signal, 1)
	signal.Notify(asked, syscall.SIGUSR1)
	began := time.Now()
	var latest atomic.Int64
	for index := 0; index < 2; index++ {
		go func() {
			for {
				before := latest.Load()
				steady := int64(time.Now().Sub(began))
				if steady < before {
					panic("the monotonic clock went back")
				}
				latest.Store(steady)
			}
		}()
	}
	for {
		fmt.Println(int64(time.Since(began).Seconds()), time.Now().Unix())
		<-asked
	}
}
