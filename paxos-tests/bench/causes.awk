# Prints a Markdown table of the instructions per call by cause, at the leader and at a follower.
# It reads the output of `counts`, and then callgrind's files (SHAPE.nodeID.*).
# Node 1 leads, because it has the lowest id.

BEGIN { causes = split("the four roles;callers and `apply`;packets, checksums and copies;node, reactor and the rest", title, ";") }

function cause_of(name) {
    if (name ~ /twox_hash|paxos_codec|::fragments::|^_*mem(cpy|move|set|cmp)/) return 3
    if (name ~ /[:_]replica::|^<?counts::cluster/) return 2
    return name ~ /^<?paxos_core::protocol/ ? 1 : 4
}

function instructions(shape, node, cause) {
    return sprintf("%.0f", per_call[shape, node] * sum[shape, node, cause] / total[shape, node])
}

FNR == NR { shape_at[++shapes] = $1; per_call[$1, "node1"] = $2; per_call[$1, "node2"] = $4; next }
FNR == 1 { last = split(FILENAME, path, "/"); split(path[last], part, "."); shape = part[1]; node = part[2] }

# Callgrind names a function only once, possibly as a callee, and then refers to it by number.
/^c?fn=/ {
    number = substr($1, index($1, "("))
    if (NF > 1) cause_by_number[number] = cause_of($2)
    if (/^fn/) cause = cause_by_number[number]
}
# The next line is the inclusive cost of a call. Adding it would count the callee twice.
/^calls=/ { getline; next }
/^[-+*0-9]/ { sum[shape, node, cause] += $2; total[shape, node] += $2 }

END {
    printf "| leader / follower |"
    for (s = 1; s <= shapes; s++) printf " %s |", shape_at[s]
    printf "\n|---|"
    for (s = 1; s <= shapes; s++) printf "--:|"
    for (c = 1; c <= causes; c++) {
        printf "\n| %s |", title[c]
        for (s = 1; s <= shapes; s++) printf " %s / %s |", instructions(shape_at[s], "node1", c), instructions(shape_at[s], "node2", c)
    }
    print ""
}
