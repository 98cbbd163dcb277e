// A go-zookeeper client that takes the orders "acquire PATH" and "release", and answers as java/Actor.java does.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
)

func main() {
	// The timeout of the library's examples.
	conn, _, err := zk.Connect(os.Args[1:], time.Second)
	if err != nil {
		log.Fatal(err)
	}
	var lock *zk.Lock
	for orders := bufio.NewScanner(os.Stdin); orders.Scan(); {
		if path, acquires := strings.CutPrefix(orders.Text(), "acquire "); acquires {
			lock = zk.NewLock(conn, path, zk.WorldACL(zk.PermAll))
			err = lock.Lock()
		} else {
			err = lock.Unlock()
		}
		if err != nil {
			fmt.Println("=", err)
		} else {
			fmt.Println("= OK")
		}
	}
}
