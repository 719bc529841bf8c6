// Makes the calls of franz-go's registry client, and prints the outcome of each.
// Its argument is the URLs of the registry, with commas between them.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

const subject = "go/orders-value"

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// Returns Confluent's code of a refusal, or 0.
func code[T any](_ T, err error) int {
	var refusal *sr.ResponseError
	if errors.As(err, &refusal) {
		return refusal.ErrorCode
	}
	return must(0, err)
}

func order(fields string, version int) sr.Schema {
	text := `syntax = "proto3"; import "money.proto"; message Order { Money total = 1; ` + fields + ` }`
	references := []sr.SchemaReference{{Name: "money.proto", Subject: "go-money", Version: version}}
	return sr.Schema{Schema: text, Type: sr.TypeProtobuf, References: references}
}

func main() {
	ctx := context.Background()
	deleted := sr.WithParams(ctx, sr.ShowDeleted)
	client := must(sr.NewClient(sr.URLs(strings.Split(os.Args[1], ",")...)))
	money := sr.Schema{Schema: `syntax = "proto3"; message Money { int64 cents = 1; }`, Type: sr.TypeProtobuf}
	used := must(client.CreateSchema(ctx, "go-money", money))
	first := must(client.CreateSchema(ctx, subject, order("string note = 2;", used.Version)))
	wrong := order("double note = 2;", used.Version)

	fmt.Println("types", must(client.SupportedTypes(ctx)))
	fmt.Println("by id", must(client.SchemaByID(ctx, first.ID)).References[0].Subject)
	fmt.Println("text", must(client.SchemaTextByID(ctx, used.ID)) == money.Schema)
	fmt.Println("lookup", must(client.LookupSchema(ctx, subject, first.Schema)).Version)
	fmt.Println("check", must(client.CheckCompatibility(ctx, subject, -1, wrong)).Is)
	fmt.Println("incompatible", code(client.CreateSchema(ctx, subject, wrong)))
	fmt.Println("level", client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, subject)[0].Level)
	fmt.Println("second", must(client.CreateSchema(ctx, subject, wrong)).Version)
	fmt.Println("referrers", len(must(client.SchemaReferences(ctx, "go-money", 1))))
	fmt.Println("referred", code(client.DeleteSubject(ctx, "go-money", sr.SoftDelete)))
	fmt.Println("mode", client.SetMode(ctx, sr.ModeReadOnly, subject)[0].Mode)
	fmt.Println("read-only", code(client.DeleteSubject(ctx, subject, sr.SoftDelete)))
	fmt.Println("reset", client.ResetMode(ctx, subject)[0].Err)
	fmt.Println("too early", code(client.DeleteSubject(ctx, subject, sr.HardDelete)))
	fmt.Println("deleted", must(client.DeleteSubject(ctx, subject, sr.SoftDelete)))
	fmt.Println("hidden", code(client.SubjectVersions(ctx, subject)), must(client.SubjectVersions(deleted, subject)))
	fmt.Println("removed", must(client.DeleteSubject(ctx, subject, sr.HardDelete)), code(client.SchemaByID(ctx, first.ID)))
}
