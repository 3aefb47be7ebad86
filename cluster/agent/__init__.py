"""What runs on each host, with the standard library alone, and the controller's connection to it.

agent        one node and its parts; `server` reads the requests to them and sends the answers
protocol     how a method becomes a request          results        what requests return
process      the system under test                   process_table  all processes of the host
disk         a plain data folder; `ext4_disk` and `fuse_disk` are real disks with faults
firewall     cut and shaped links                    link_probes    packets that prove it
clock        shifted clocks                          limits         CPU and memory pressure
damage       damaged files                           files          uploads and downloads
sweep        removes leftovers of crashed runs       host           programs and system calls
polling      bounded waits, also for the controller
relay        connects clients that have no route to the nodes, by the frames of `relay_stream`

archive      packs these files for a host; `launch` starts them; `connection` is the controller's end
"""
