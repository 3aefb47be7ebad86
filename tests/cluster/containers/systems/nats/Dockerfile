FROM capsize-test/golang AS build
COPY source /src
WORKDIR /src
RUN CGO_ENABLED=0 go build -o /nats-server .

FROM scratch
COPY --from=build /nats-server /nats-server
EXPOSE 4222 6222 8222
ENTRYPOINT ["/nats-server"]
