# shellcheck shell=bash disable=SC2034,SC2154 # what mishaps.sh reads, and what it sets
# The faults of mishaps.sh: how each is made, and what it can hit. Sourced after chaos_faults.sh, never run.
#
# A fault F is begin_F, which returns at once and never makes good what it did. `target` is the role that it hits, `struck`
# the name of the process.

targets=(leader proposer acceptor durable learner client)
declare -A target_text=(
    [leader]='leader' [proposer]='other proposer' [acceptor]='acceptor' [durable]='durable acceptor'
    [learner]='learner' [client]='client'
)
declare -A process_of=(
    [leader]=proposer1 [proposer]=proposer2 [acceptor]=acceptor2 [durable]=acceptor2 [learner]=learner1 [client]=client1
)

faults=(restart-3s restart-700ms restart-60ms clock address card deaf mute half-deaf no-clients no-direct port votes slow slow-reader full paused)
declare -A fault_text=(
    [deaf]='hears nothing' [mute]='is not heard' [half-deaf]='hears only some of the others'
    [no-clients]='hears no client' [no-direct]='only multicast passes' [port]="its own group's port is blocked" [votes]='the port of the votes is blocked'
    [slow]='runs a tenth of the time' [slow-reader]='its output is read slowly' [full]='its disk is full'
    [paused]='is stopped' [restart-60ms]='dies 60 ms after each start' [restart-700ms]='dies 0.7 s after each start'
    [restart-3s]='dies 3 s after each start' [clock]='starts once with a clock 10 years ahead'
    [address]='gets another address' [card]='gets another network card'
)
declare -A lasts=([restart-3s]=8 [restart-700ms]=6 [restart-60ms]=6 [clock]=7 [address]=6 [card]=6) # s of watching, else 4
declare -A bursts=([slow-reader]=1000000)                                                       # values, else 2,000
# The fault is over at once, and the process must take part again by itself, or after its service manager restarts it.
declare -A comes_back=([clock]=1 [address]=1 [card]=1)

# Faults that not every role can have: which can, and why the others cannot.
declare -A only=(
    [full]='durable learner client' [slow-reader]='learner' [no-clients]='leader proposer' [votes]='leader proposer learner'
)
declare -A why_only=(
    [full]='the others write nothing to a disk' [slow-reader]='the others print nothing'
    [no-clients]='clients send nothing to the others' [votes]='the others do not listen there'
)
faketime=$(compgen -G '/usr/lib/*/faketime/libfaketime.so.1' | head -n 1) || faketime=''
if [[ ! $faketime ]]; then only[clock]=none why_only[clock]='not tried, for the package faketime is missing'; fi

can_hit() { # FAULT TARGET
    [[ " ${only[$1]:-${targets[*]}} " == *" $2 "* ]]
}

# prepare: what must be there before the processes start.
prepare() {
    local name size
    if [[ $target == durable ]]; then
        for name in acceptor{1,2,3}; do
            size=1g
            if [[ $fault == full && $name == "$struck" ]]; then size=100m; fi # one segment of the log fits, not two
            small_disk "$name" "$size"
        done
    elif [[ $fault == full ]]; then
        small_disk "$struck" 256k
    fi
}

# small_disk NAME SIZE: a file system in memory, mounted where only this cell sees it.
small_disk() {
    mkdir -p "$RESULTS/disks/$1"
    mount -t tmpfs -o "size=$2" "$1" "$RESULTS/disks/$1"
    disk_of[$1]=$RESULTS/disks/$1
}

# --- the network ----------------------------------------------------------------------------------------------------

begin_deaf() { strike_deaf struck; }
begin_mute() { strike_mute struck; }
begin_half_deaf() { deafen struck far; }
begin_no_clients() { deafen struck clients; }

begin_no_direct() {
    local host
    drop struck ! -d 224.0.0.0/4
    for host in near far clients; do drop "$host" -s "${address_of[struck]}" ! -d 224.0.0.0/4; done
}

# Whoever knows the address of the process goes on as before. After a short pause he has to ask the group again.
begin_port() {
    block_port "${struck%[0-9]}s"
    signal "$struck" STOP
    sleep 0.5
    signal "$struck" CONT
}

begin_votes() { block_port learners; }

# block_port GROUP: as a firewall that does not know of it.
block_port() {
    drop struck -p udp --dport "$(awk -v group="$1" '$1 == group { print $3 }' "$CONF")"
}

# As a new DHCP lease.
begin_address() {
    local host=(ip -n "${net_of[struck]}")
    "${host[@]}" address flush dev eth0
    "${host[@]}" address add 10.77.0.99/24 dev eth0
    "${host[@]}" route replace 224.0.0.0/4 dev eth0
}

# A network card is replaced; the new one has the same name and address. The host tells its neighbours of the new hardware
# address, as DHCP clients and network managers do; otherwise they would send to the former one for some seconds.
begin_card() {
    local host=(ip -n "${net_of[struck]}")
    ip netns exec "${net_of[struck]}" "$BASH" -c 'echo 1 >/proc/sys/net/ipv4/conf/all/arp_notify'
    "${host[@]}" link delete eth0
    ip link add port99 type veth peer name eth0 netns "${net_of[struck]}"
    ip link set port99 master br0 up
    "${host[@]}" address add "${address_of[struck]}/24" dev eth0
    "${host[@]}" link set eth0 up
    "${host[@]}" route add 224.0.0.0/4 dev eth0
}

# --- the process ----------------------------------------------------------------------------------------------------

begin_paused() { signal "$struck" STOP; }

begin_slow() {
    while running "$struck"; do
        signal "$struck" STOP
        sleep 0.09
        signal "$struck" CONT
        sleep 0.01
    done &
}

begin_restart_60ms() { keep_dying 0.06; }
begin_restart_700ms() { keep_dying 0.7; }
begin_restart_3s() { keep_dying 3; }

# keep_dying SECONDS: it is killed so long after each start. Its service manager starts it again after 0.4 of the suspicion
# time, as our units do when that has its default, so the others have no time to take it for dead.
keep_dying() {
    local log=$RESULTS/logs/$struck.log mark=$RESULTS/launched patience
    looping=$struck
    kill_hard "$struck"
    while :; do
        sleep 0.4
        : >"$mark"
        launch "$struck"
        # Where much runs it takes a while until the program does; it has begun when it says something. Clients do not.
        for ((patience = 20; patience > 0; patience--)); do
            if [[ $log -nt $mark ]]; then break; fi
            sleep 0.01
        done
        sleep "$1"
        signal "$struck" KILL
    done &
}

# A board without a battery, before it heard a time server: 3 s later it is started again with the right time.
begin_clock() {
    environment=(LD_PRELOAD="$faketime" FAKETIME=+10y FAKETIME_DONT_FAKE_MONOTONIC=1)
    kill_hard "$struck"
    launch "$struck"
    sleep 3
    environment=()
    kill_hard "$struck"
    launch "$struck"
}

# --- what it writes -------------------------------------------------------------------------------------------------

# read_slowly FILE: copies stdin there, and once the fault has begun no more than 1 MB/s.
read_slowly() {
    while dd bs=100k count=1 status=none; do
        if [[ -e $RESULTS/read-slowly ]]; then sleep 0.1; fi
    done >>"$1"
}

begin_slow_reader() { : >"$RESULTS/read-slowly"; }

begin_full() {
    local value
    fill "$struck"
    if [[ $target != durable ]]; then return; fi
    # An acceptor has made its segment ahead. What fills that is no part of the load.
    printf -v value '%60000s' ''
    yes "${value// /x}" | head -n 1150 | submit 4 || true
    from=$(now)
}
