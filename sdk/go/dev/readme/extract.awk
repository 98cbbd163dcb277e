# Turns the Go examples of README.md into files in the directory `out`, beside world_test.go.
# The whole program becomes main.go, a test stays a test, and any other example becomes the body of one.
BEGIN {
	tests = out "/readme_test.go"
	print "package main" > tests
	print "import (\"context\"; \"encoding/json\"; \"errors\"; \"fmt\"; \"testing\"; \"time\")" > tests
	print "import (kunci \"kunci.example/kunci-client\"; \"kunci.example/kunci-client/kuncitest\")" > tests
	print "func TestTheProgramRuns(t *testing.T) { t.Setenv(\"KUNCI_ENDPOINTS\", kuncitest.Start(t).Endpoint); main() }" > tests
}
/^```go$/ {
	getline
	file = /^package / ? out "/main.go" : tests
	wrapped = !/^(package|func Test)/
	if (wrapped) {
		print "func TestLine" NR "Runs(t *testing.T) {" > file
		print "inWorld(t, func(ctx context.Context, client *kunci.Client, endpoints []string) error {" > file
	}
	print "//line README.md:" NR > file
}
/^```$/ && file {
	if (wrapped) print "return nil }) }" > file
	file = ""
}
file { print > file }
