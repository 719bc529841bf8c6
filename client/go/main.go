// Publishes its arguments to the topic "orders", and prints them as the group "billing" gets them, with generated code alone.
//
// With protoc on the PATH, and `waymark dev` running:
//
//	go generate main.go && go run . tea milk
package main

//go:generate go build -o plugins/ tool
//go:generate protoc -I ../../proto/proto --plugin=plugins/protoc-gen-go --plugin=plugins/protoc-gen-go-grpc --go_out=module=waymark.io/api:. --go-grpc_out=module=waymark.io/api:. waymark/v1/apps.proto waymark/v1/records.proto waymark/v1/failure.proto waymark/v1/types.proto

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	waymark "waymark.io/api/waymark/v1"
)

const (
	topic       = "orders"
	retryTime   = 2 * time.Minute
	attemptTime = 30 * time.Second
)

func main() {
	address, _, _ := strings.Cut(cmp.Or(os.Getenv("WAYMARK_BOOTSTRAP"), "127.0.0.1:7001"), ",")
	connection, err := grpc.NewClient(address,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(33<<20)))
	if err != nil {
		log.Fatal(err)
	}
	defer connection.Close()
	app := waymark.NewAppServiceClient(connection)
	values := os.Args[1:]
	if err := publish(app, values); err != nil {
		log.Fatal("publishing has failed, and its last record may be stored: ", err)
	}
	left := len(values)
	if err := retry(func(ctx context.Context) error { return subscribe(ctx, app, &left) }); err != nil {
		log.Fatal("the subscription has failed: ", err)
	}
}

// retry repeats an attempt after the two codes that allow it. All others are final.
func retry(attempt func(context.Context) error) error {
	deadline := time.Now().Add(retryTime)
	for {
		ctx, cancel := context.WithTimeout(context.Background(), attemptTime)
		err := attempt(ctx)
		cancel()
		code := status.Code(err)
		if code != codes.Unavailable && code != codes.DeadlineExceeded || time.Now().After(deadline) {
			return err
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// publish stores each value once: a ticket serves one request and its retries, and the answer has the next ticket.
func publish(app waymark.AppServiceClient, values []string) error {
	var ticket string
	err := retry(func(ctx context.Context) error {
		answer, err := app.GetTicket(ctx, &waymark.TicketRequest{Purpose: &waymark.TicketRequest_Topic{Topic: topic}})
		ticket = answer.GetTicket()
		return err
	})
	if err != nil {
		return err
	}
	for _, value := range values {
		request := &waymark.PublishRequest{Topic: topic, Ticket: ticket, Records: []*waymark.LogRecord{{Value: []byte(value)}}}
		err := retry(func(ctx context.Context) error {
			answer, err := app.Publish(ctx, request)
			request.Retry = true
			ticket = answer.GetTicket()
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// subscribe prints and acknowledges records until none is left to wait for. A service would give its stream no deadline.
func subscribe(ctx context.Context, app waymark.AppServiceClient, left *int) error {
	stream, err := app.Subscribe(ctx)
	if err != nil {
		return err
	}
	request := &waymark.SubscribeRequest{Group: "billing", Topics: []string{topic}}
	for {
		// After io.EOF, Recv has the stream's status.
		if err := stream.Send(request); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if *left == 0 {
			return leave(stream)
		}
		deliveries, err := stream.Recv()
		if err != nil {
			return err
		}
		request = &waymark.SubscribeRequest{}
		for _, delivery := range deliveries.Records[:min(*left, len(deliveries.Records))] {
			fmt.Printf("%s\n", delivery.Record.Value)
			request.Acks = append(request.Acks, delivery.AckId)
			*left--
		}
	}
}

// leave closes our side, and waits for the OK, here io.EOF, that confirms the commit.
func leave(stream waymark.AppService_SubscribeClient) error {
	err := stream.CloseSend()
	for err == nil {
		_, err = stream.Recv()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	// Another stream cannot confirm it, so this error has no status that would be retried.
	return fmt.Errorf("the commit is not confirmed, so the last records may come again: %v", err)
}
