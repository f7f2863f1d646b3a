package queuebox

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// ownForms are the methods of types that decide themselves what their JSON is. A message of Protobuf may be empty, and has
// unexported fields even then.
var ownForms = []string{"MarshalJSON", "MarshalJSONTo", "MarshalText", "AppendText", "ProtoReflect"}

// marshalPayload is json.Marshal, but refuses a missing payload, and a struct that would be written as {} although it has content.
func marshalPayload(payload any) ([]byte, error) {
	value := reflect.ValueOf(payload)
	if payload == nil || value.Kind() == reflect.Pointer && value.IsNil() {
		return nil, errors.New(`required: for a message without one, set Tombstone, or pass json.RawMessage("null")`)
	}
	text, err := json.Marshal(payload)
	if err == nil && bytes.Contains(text, []byte("{}")) {
		err = refuseHollow(value)
	}
	return text, err
}

// refuseHollow visits what json.Marshal has written, so it meets no cycle.
func refuseHollow(value reflect.Value) error {
	if !value.IsValid() || hasOwnForm(value) {
		return nil
	}
	var parts []reflect.Value
	switch value.Kind() {
	case reflect.Pointer, reflect.Interface:
		return refuseHollow(value.Elem())
	case reflect.Map, reflect.Slice, reflect.Array:
		for _, element := range value.Seq2() {
			parts = append(parts, element)
		}
	case reflect.Struct:
		var fields structFields
		fields.add(value, nil)
		if fields.hasHidden && !fields.hasExported {
			return fmt.Errorf("%s has no exported fields, and would be written as {}: "+
				"export them, pass a pointer if that has MarshalJSON, or pass the text of an error", value.Type())
		}
		parts = fields.written
	}
	for _, part := range parts {
		if err := refuseHollow(part); err != nil {
			return err
		}
	}
	return nil
}

func hasOwnForm(value reflect.Value) bool {
	if value.CanAddr() && value.Kind() != reflect.Pointer && value.Kind() != reflect.Interface {
		value = value.Addr()
	}
	return slices.ContainsFunc(ownForms, func(name string) bool {
		_, found := value.Type().MethodByName(name)
		return found
	})
}

// structFields are the fields of a struct and of those that it embeds.
type structFields struct {
	written     []reflect.Value
	hasExported bool
	hasHidden   bool
}

// add skips a struct that embeds itself through outer, as json.Marshal does.
func (s *structFields) add(value reflect.Value, outer []reflect.Type) {
	if slices.Contains(outer, value.Type()) {
		return
	}
	for field, member := range value.Fields() {
		tag := field.Tag.Get("json")
		name, options, _ := strings.Cut(tag, ",")
		embedsStruct := field.Anonymous && reflect.Indirect(member).Kind() == reflect.Struct
		switch {
		case tag == "-":
			// Its author has left it out.
		case embedsStruct && name == "":
			s.add(reflect.Indirect(member), append(outer, value.Type()))
		case field.IsExported() || embedsStruct:
			s.hasExported = true
			if !strings.Contains(options, "omitzero") || !isZero(member) {
				s.written = append(s.written, member)
			}
		case field.Name != "_" && field.Type.Size() > 0:
			s.hasHidden = true
		}
	}
}

func isZero(value reflect.Value) bool {
	if value.IsZero() || !value.CanInterface() {
		return value.IsZero()
	}
	own, ok := value.Interface().(interface{ IsZero() bool })
	return ok && own.IsZero()
}
