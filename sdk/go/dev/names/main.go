// Names prints the public names of a module's packages, for tests/programs/compatibility/go.txt.
//
//	names MODULE
//
// Each name comes with its type, because in Go a caller can depend on every part of a signature
// except the names of its parameters.
package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"log"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("expected MODULE")
	}
	list := exec.Command("go", "list", "-export", "-f", "{{.Name}}\t{{.ImportPath}}\t{{.Export}}", os.Args[1]+"/...")
	list.Stderr = os.Stderr
	listed, err := list.Output()
	if err != nil {
		log.Fatal(err)
	}
	for _, line := range strings.Split(strings.TrimSpace(string(listed)), "\n") {
		fields := strings.Split(line, "\t")
		name, path, compiled := fields[0], fields[1], fields[2]
		if name == "main" || slices.Contains(strings.Split(path, "/"), "internal") {
			continue
		}
		open := func(string) (io.ReadCloser, error) { return os.Open(compiled) }
		pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
		if err != nil {
			log.Fatal(err)
		}
		printPackage(pkg)
	}
}

func printPackage(pkg *types.Package) {
	fmt.Println(pkg.Name(), "package", pkg.Path())
	for _, name := range pkg.Scope().Names() {
		object, path := pkg.Scope().Lookup(name), pkg.Name()+"."+name
		if !object.Exported() {
			continue
		}
		switch object.(type) {
		case *types.TypeName:
			fmt.Println(path, "type")
			printMembers(path, object.Type())
		case *types.Const:
			fmt.Println(path, "const", text(object.Type()))
		case *types.Var:
			fmt.Println(path, "var", text(object.Type()))
		default:
			fmt.Println(path, text(object.Type()))
		}
	}
}

// printMembers prints the methods and the fields of a type, with those that it has by embedding.
func printMembers(path string, named types.Type) {
	for _, receiver := range []types.Type{named, types.NewPointer(named)} {
		methods := types.NewMethodSet(receiver)
		for index := range methods.Len() {
			if method := methods.At(index).Obj(); method.Exported() {
				fmt.Println(path+"."+method.Name(), text(method.Type()))
			}
		}
	}
	printFields(path, named)
}

func printFields(path string, named types.Type) {
	if pointer, ok := named.(*types.Pointer); ok {
		named = pointer.Elem()
	}
	fields, ok := named.Underlying().(*types.Struct)
	if !ok {
		return
	}
	for index := range fields.NumFields() {
		field := fields.Field(index)
		if field.Exported() {
			fmt.Println(path+"."+field.Name(), "field", text(field.Type()))
		}
		if field.Embedded() {
			printFields(path, field.Type())
		}
	}
}

// text writes a type without the names of parameters and results.
func text(of types.Type) string {
	signature, ok := of.(*types.Signature)
	if !ok {
		return types.TypeString(of, (*types.Package).Name)
	}
	parameters, results := texts(signature.Params()), texts(signature.Results())
	if last := len(parameters) - 1; signature.Variadic() {
		parameters[last] = "..." + strings.TrimPrefix(parameters[last], "[]")
	}
	written := "func(" + strings.Join(parameters, ", ") + ")"
	if len(results) > 1 {
		return written + " (" + strings.Join(results, ", ") + ")"
	}
	return strings.Join(append([]string{written}, results...), " ")
}

func texts(tuple *types.Tuple) []string {
	all := make([]string, tuple.Len())
	for index := range all {
		all[index] = text(tuple.At(index).Type())
	}
	return all
}
