package main

import (
	"bytes"
	"crypto/sha3"
	"slices"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// padder is a gRPC codec that pads the value of each put, and strips the padding from each value that comes back. etcd's traffic writes
// values of a few bytes, and its clients take no interceptor. Damaged padding stays on its value, which the model then rejects.
type padder struct {
	encoding.CodecV2
	size     int
	stripped atomic.Int64
}

// padValues makes all gRPC clients of this process add size bytes to their values. Call it before the first is made.
func padValues(size int) *padder {
	p := &padder{CodecV2: encoding.GetCodecV2("proto"), size: size}
	encoding.RegisterCodecV2(p)
	return p
}

// padding depends on the value alone, and cannot be compressed.
func (p *padder) padding(value []byte) []byte {
	return sha3.SumSHAKE128(value, p.size)
}

func (p *padder) Marshal(v any) (mem.BufferSlice, error) {
	request := proto.Clone(v.(proto.Message)) // a retry sends the original again
	visit(request.ProtoReflect(), func(m proto.Message) {
		if put, ok := m.(*pb.PutRequest); ok {
			put.Value = slices.Concat(put.Value, p.padding(put.Value))
		}
	})
	return p.CodecV2.Marshal(request)
}

func (p *padder) Unmarshal(data mem.BufferSlice, v any) error {
	if err := p.CodecV2.Unmarshal(data, v); err != nil {
		return err
	}
	visit(v.(proto.Message).ProtoReflect(), func(m proto.Message) {
		kv, ok := m.(*mvccpb.KeyValue)
		if !ok || len(kv.Value) < p.size {
			return
		}
		end := len(kv.Value) - p.size
		if bytes.Equal(kv.Value[end:], p.padding(kv.Value[:end])) {
			kv.Value = bytes.Clone(kv.Value[:end])
			p.stripped.Add(1)
		}
	})
	return nil
}

// visit calls f with m and with every message inside it.
func visit(m protoreflect.Message, f func(proto.Message)) {
	f(m.Interface())
	m.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch {
		case field.Message() == nil || field.IsMap():
		case field.IsList():
			for i := range value.List().Len() {
				visit(value.List().Get(i).Message(), f)
			}
		default:
			visit(value.Message(), f)
		}
		return true
	})
}
