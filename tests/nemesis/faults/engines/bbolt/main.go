// Commits to bbolt as ../engine.py does to its engines.
package main

import (
	"bytes"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	bolt "go.etcd.io/bbolt"
)

const keys = 40

var table, countKey = []byte("t"), []byte("count")

func text(number int) []byte { return []byte(strconv.Itoa(number)) }

func valueOf(number int) []byte {
	if number <= 0 {
		return nil
	}
	return append(bytes.Repeat(append(text(number), ';'), number*37%700), make([]byte, 8)...)
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	log.SetFlags(0)
	db, err := bolt.Open("db", 0o644, &bolt.Options{NoSync: os.Args[2] != "on"})
	must(err)
	count := 0
	must(db.View(func(tx *bolt.Tx) error {
		if bucket := tx.Bucket(table); bucket != nil {
			count, _ = strconv.Atoi(string(bucket.Get(countKey)))
			for number := count - keys + 1; number <= count; number++ {
				if !bytes.Equal(bucket.Get(text((number+keys)%keys)), valueOf(number)) {
					log.Fatal("wrong")
				}
			}
		}
		return <-tx.Check()
	}))
	fmt.Println("open", count)
	for number := count + 1; number < count+100_000; number++ {
		must(db.Update(func(tx *bolt.Tx) error {
			bucket, err := tx.CreateBucketIfNotExists(table)
			must(err)
			must(bucket.Put(countKey, text(number)))
			return bucket.Put(text(number%keys), valueOf(number))
		}))
		fmt.Println("ack", number)
		time.Sleep(2 * time.Millisecond)
	}
}
