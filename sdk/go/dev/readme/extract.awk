# Turns the Go examples of README.md into files in the directory `out`, beside world_test.go.
# The whole program becomes main.go, a function stays as it is, and any other example becomes the body of one.
BEGIN {
	tests = out "/readme_test.go"
	print "package main" > tests
	print "import (\"context\"; \"database/sql\"; \"errors\"; \"fmt\"; \"testing\"; \"time\")" > tests
	print "import (kunci \"kunci.example/kunci-client\"; \"kunci.example/kunci-client/kuncitest\")" > tests
	first = out "/main_test.go"
	print "package main; import (\"testing\"; \"kunci.example/kunci-client/kuncitest\")" > first
	print "func TestTheProgramRuns(t *testing.T) { t.Setenv(\"KUNCI_ENDPOINTS\", kuncitest.Start(t).Endpoint); main() }" > first
}
/^```go$/ {
	getline
	file = /^package / ? out "/main.go" : tests
	wrapped = !/^(package|func )/
	if (wrapped) {
		print "func TestLine" NR "Runs(t *testing.T) {" > file
		print "inWorld(t, func(ctx context.Context, client *kunci.Client) error {" > file
	}
	print "//line README.md:" NR > file
}
/^```$/ && file {
	if (wrapped) print "return nil }) }" > file
	file = ""
}
file { print > file }
