# Runs one file of Redis' own Tcl tests against a running server, and gives every test an outcome of its own.
#
# Usage, in Redis' source directory: tclsh driver.tcl unit/type/hash
# It takes Redis' client, assertions and helpers as they are, and replaces `test`, `tags` and `start_server`.

namespace eval foreign {
    variable here [file dirname [file normalize [info script]]]
    variable unit [lindex $::argv 0]
    variable results [open $::env(FOREIGN_RESULTS) a]
    # How many tests are running: some contain others.
    variable depth 0
    # What went wrong since the last test. It counts as the failure of the next.
    variable trouble {}
    variable seen {}
    variable status 0
}

# The commands of a script, one by one.
proc foreign::statements {script} {
    set found {}
    set statement ""
    foreach line [split $script \n] {
        append statement $line \n
        if {[info complete $statement]} {
            lappend found $statement
            set statement ""
        }
    }
    return [lappend found $statement]
}

# Takes the definitions from Redis' runner, without the part that starts servers and workers.
proc foreign::load_helpers {} {
    set file [open tests/test_helper.tcl]
    foreach statement [statements [read $file]] {
        if {[regexp {^(source|proc|set) } $statement]} {
            uplevel #0 $statement
        }
    }
    close $file
}

foreign::load_helpers
set ::host $::env(FOREIGN_HOST)
set ::port $::env(FOREIGN_PORT)
set ::external 1
set ::singledb 1
set ::ignoreencoding 1
set ::ignoredigest 1
source $foreign::here/connections.tcl
source $foreign::here/left_out.tcl

proc foreign::json {text} {
    set quoted ""
    foreach character [split $text ""] {
        append quoted [expr {[regexp {[ !#-\[\]-~]} $character] ? $character : [format {\u%04x} [scan $character %c]]}]
    }
    return \"$quoted\"
}

# A name that no other test of the file has, and that a line of exceptions.txt can hold.
proc foreign::unique {name} {
    variable seen
    set name [string trim [regsub -all {\s+} [string map {# "no. "} $name] " "]]
    dict incr seen $name
    set count [dict get $seen $name]
    return [expr {$count == 1 ? $name : "$name ($count)"}]
}

proc foreign::report {name outcome detail} {
    variable results
    variable status
    set detail [string range $detail 0 500]
    puts $results "{\"test\": [json $name], \"outcome\": \"$outcome\", \"detail\": [json $detail]}"
    flush $results
    puts "$outcome: $name $detail"
    if {$outcome eq "failed"} {
        set status 1
    }
}

# Runs a command. Outside a test its error is only noted, so that a loop that defines tests goes on.
proc foreign::guarded {args} {
    variable depth
    variable trouble
    if {![catch {uplevel 1 $args} result]} {
        return $result
    }
    if {$depth > 0} {
        return -code error $result
    }
    lappend trouble $result
    return ""
}

foreach assertion [concat fail [info procs assert*]] {
    rename $assertion foreign::$assertion
    interp alias {} $assertion {} foreign::guarded foreign::$assertion
}

# Runs a block of tests in the frame of the caller's caller, and goes on after a statement that fails.
proc foreign::block {tags script} {
    variable trouble
    set outer $::tags
    set ::tags [concat $outer [string map {\" ""} $tags]]
    if {[tags_acceptable $::tags reason]} {
        foreach statement [statements $script] {
            if {[catch {uplevel 2 $statement} why] == 1} {
                lappend trouble $why
            }
        }
    }
    set ::tags $outer
}

proc tags {tags script} {
    foreign::block $tags $script
}

proc start_server {options script} {
    # The scripting tests run twice, first as functions.
    if {[info exists ::is_eval] && !$::is_eval} {
        return
    }
    set options [dict merge {tags {} overrides {}} $options]
    if {![tags_acceptable [string map {\" ""} [dict get $options tags]] reason]} {
        return
    }
    lappend ::servers [dict create host $::host port $::port config {} client [redis $::host $::port]]
    r flushall
    dict for {setting value} [dict get $options overrides] {
        r config set $setting $value
    }
    foreign::block [dict get $options tags] $script
    foreign::restore_settings
    r close
    set ::servers [lrange $::servers 0 end-1]
}

proc test {name script {expected undefined} {tags {}}} {
    set name [foreign::unique $name]
    set reason [foreign::reason_to_skip $name $script [concat $::tags $tags]]
    if {$reason ne ""} {
        return [foreign::report $name skipped $reason]
    }
    set earlier $foreign::trouble
    set foreign::trouble {}
    set last_client $::redis::id
    # The same random data in every run, whatever the tests before it did.
    expr {srand([zlib crc32 $name])}
    incr foreign::depth
    foreign::start_clock
    set code [catch {uplevel 1 $script} result]
    incr foreign::depth -1
    foreign::start_clock
    if {$code == 1} {
        set failure [regsub {^assertion:} [regsub { ?\(context: .*} $result ""] ""]
    } elseif {$expected ne "undefined" && $expected ne $result && ![string match $expected $result]} {
        set failure "expected '$expected', found '$result'"
    } elseif {$earlier eq {}} {
        return [foreign::report $name passed ""]
    } else {
        set failure "its own checks passed"
    }
    if {$earlier ne {}} {
        set failure "before the test: [lindex $earlier 0]; then: $failure"
    }
    foreign::report $name failed $failure
    foreign::recover $last_client
}

if {[catch {source tests/$foreign::unit.tcl} why]} {
    lappend foreign::trouble $why
}
start_server {} {}
if {$foreign::trouble eq {}} {
    foreign::report "the end of the file" passed ""
} else {
    foreign::report "the end of the file" failed [lindex $foreign::trouble 0]
}
exit $foreign::status
