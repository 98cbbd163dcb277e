module kunci.example/kunci-client

go 1.22
