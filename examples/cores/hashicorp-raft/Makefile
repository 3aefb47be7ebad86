DRIVER ?= driver.wasm

$(DRIVER): go.mod $(wildcard *.go live/*.go)
	GOOS=wasip1 GOARCH=wasm go build -trimpath -buildmode=c-shared -o $@ .
