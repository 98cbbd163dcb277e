// The tools of check.sh. As a module of their own, they are no part of the library's.
module kunci.example/dev

go 1.22

require kunci.example/kunci-client v0.5.0

replace kunci.example/kunci-client => ../
