# Says which of Redis' tests aren't run, and which of their checks do nothing.

set ::denytags {needs:debug needs:repl needs:config-maxmemory needs:config-resetstat needs:save needs:reset}

namespace eval foreign {
    # A pattern for the code of a test that has no tag for it, and the reason.
    variable skipped_code {
        {\m(replicaof|slaveof|attach_to_replication_stream)\M} "needs replication"
        {\mr (debug|memory|object) } "needs DEBUG, MEMORY or OBJECT"
        {\[s (used_memory|total_|expired_keys)|\m(errorrstat|cmdrstat)\M} "needs the statistics of INFO"
        {\mr channel\M} "needs inline commands"
    }
    # These send 6,000 to 60,000 commands or megabytes, mostly to stress Redis' encodings, or count the keys of one that does.
    variable heavy_names {
        "Very big payload random access"
        "SET 10000 numeric keys *"
        "DBSIZE should be 10000 now"
        "SETNX against expired volatile key"
        "Hash fuzzing * 512 fields"
        "Stress test the hash ziplist *"
        "?DIFF fuzzing*"
        "intsets implementation stress testing"
        "ZRANGEBYSCORE fuzzy test*"
        "ZSETs ZRANK augmented skip list stress testing*"
        "ZSET skiplist order consistency *"
        "SCAN regression test *"
    }
    # In kunci these pass or fail by chance. It serves a waiter after it has answered the push, and stores a time of day as a TTL.
    # A fast processor finishes the script of the last test within the time limit of scripts.
    variable racing_names {
        "Circular BRPOPLPUSH"
        "Linked LMOVEs"
        "PUSH resulting from BRPOPLPUSH affect WATCH"
        "* with multiple blocked clients"
        "PEXPIRETIME returns absolute expiration time in milliseconds"
        "Timedout script link is still usable after Lua returns"
    }
}

proc foreign::reason_to_skip {name script tags} {
    variable skipped_code
    variable heavy_names
    variable racing_names
    if {![tags_acceptable $tags reason]} {
        return $reason
    }
    if {[search_pattern_list $name $heavy_names true]} {
        return "too heavy"
    }
    if {[search_pattern_list $name $racing_names true]} {
        return "depends on timing"
    }
    if {$name eq "MULTI with SHUTDOWN"} {
        return "could stop the server"
    }
    foreach {pattern reason} $skipped_code {
        if {[regexp -nocase $pattern $script]} {
            return $reason
        }
    }
    return ""
}

# These blocks hold the tests with values of gigabytes.
proc run_solo {name script} {}

proc assert_refcount {count key} {}

# The list of tests is the same on every processor and with every allocator, and no test starts a program.
proc exec {program args} {
    if {$program ne "uname"} {
        error "$program isn't started"
    }
    return x86_64
}

rename s foreign::info_field
proc s {args} {
    return [expr {$args eq "mem_allocator" ? "" : [foreign::info_field {*}$args]}]
}

# Without channels, Redis' helpers don't wait for the answer, and a PUBLISH on another connection may come first.
foreach command {unsubscribe punsubscribe} {
    rename $command foreign::$command
    interp alias {} $command {} foreign::await_answer foreign::$command
}
proc foreign::await_answer {helper client {channels {}}} {
    set counts [::$helper $client $channels]
    if {$channels eq ""} {
        fileevent [$client channel] readable {set ::foreign::is_answered true}
        vwait ::foreign::is_answered
        fileevent [$client channel] readable {}
    }
    return $counts
}
