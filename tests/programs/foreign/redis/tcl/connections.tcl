# Gives Redis' Tcl client time limits, lets a server refuse CONFIG, and repairs the connections after a failed test.

namespace eval foreign {
    variable reply_ms 4000
    variable test_ms 120000
    variable deadline
    # The values that settings had before a test changed them.
    variable settings {}
}

proc foreign::start_clock {} {
    variable test_ms
    variable deadline [expr {[clock milliseconds] + $test_ms}]
}
foreign::start_clock

# No socket blocks, so that neither a missing reply nor a server that stops reading can hold the run.
rename socket foreign::blocking_socket
proc socket {host port} {
    if {$host ne $::host || $port != $::port} {
        error "$host:$port isn't the server under test"
    }
    set channel [foreign::blocking_socket $host $port]
    fconfigure $channel -blocking 0
    return $channel
}

proc foreign::await {channel} {
    variable reply_ms
    variable woken
    set timer [after $reply_ms {set foreign::woken late}]
    fileevent $channel readable {set foreign::woken readable}
    vwait foreign::woken
    after cancel $timer
    fileevent $channel readable {}
    if {$woken eq "late"} {
        error "no reply within $reply_ms ms"
    }
}

proc redis::redis_safe_read {channel length} {
    set data [read $channel $length]
    while {[string length $data] < $length && ![eof $channel]} {
        foreign::await $channel
        append data [read $channel [expr {$length - [string length $data]}]]
    }
    return $data
}

proc redis::redis_safe_gets {channel} {
    while {[gets $channel line] < 0 && ![eof $channel]} {
        foreign::await $channel
    }
    return $line
}

rename redis::__dispatch__ redis::send
proc redis::__dispatch__ {id args} {
    foreign::guarded foreign::command $id {*}$args
}

proc foreign::command {id name args} {
    variable deadline
    variable test_ms
    if {[clock milliseconds] > $deadline} {
        error "took longer than $test_ms ms"
    }
    switch -nocase -- $name {
        replicaof - slaveof - migrate - shutdown {
            error "$name isn't sent: it would stop the server or point it at another"
        }
        config {
            if {!$::redis::deferred($id)} {
                return [config $id {*}$args]
            }
        }
    }
    redis::send $id $name {*}$args
}

# Most tests change settings only to choose an encoding. One that needs the effect fails later, by its own checks.
proc foreign::config {id action args} {
    variable settings
    set setting [lindex $args 0]
    if {[string equal -nocase $action set] && ![dict exists $settings $setting]} {
        # On a connection of its own: the test's may be within MULTI.
        set client [redis $::host $::port]
        dict set settings $setting [$client config get $setting]
        $client close
    }
    if {![catch {redis::send $id config $action {*}$args} reply]} {
        return $reply
    }
    return [expr {[string equal -nocase $action get] ? "" : "OK"}]
}

proc foreign::restore_settings {} {
    variable settings
    foreach pair [dict values $settings] {
        if {[llength $pair] == 2} {
            r config set {*}$pair
        }
    }
    set settings {}
}

# Closes a client's socket. Its next command opens a new one.
proc foreign::drop {id} {
    if {[info exists ::redis::fd($id)]} {
        catch {close $::redis::fd($id)}
        set ::redis::fd($id) {}
    }
}

# Leaves no client blocked, subscribed, within MULTI or with unread replies. `last_client` was the newest before the test.
proc foreign::recover {last_client} {
    variable unit
    regexp {\d+$} [srv client] main
    set ::redis::readraw($main) 0
    set ::redis::deferred($main) 0
    # The tests of tracking build on the connections of those before them.
    if {$unit eq "unit/tracking"} {
        if {[catch {redis::send $main ping} reply] || $reply ne "PONG"} {
            drop $main
        }
        return
    }
    drop $main
    for {set id $::redis::id} {$id > $last_client} {incr id -1} {
        drop $id
    }
}

# Without `blocked_clients` in INFO, a pause has to do.
foreach waiter {wait_for_blocked_client wait_for_blocked_clients_count} {
    rename $waiter foreign::$waiter
    proc $waiter {args} [string map [list WAITER $waiter] {
        if {[s blocked_clients] eq ""} {
            after 100
        } else {
            foreign::WAITER {*}$args
        }
    }]
}
