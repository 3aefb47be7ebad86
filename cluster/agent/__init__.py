"""The agent, which runs on each host, and the controller's connection to it. It needs only Python 3.8.

agent     one node and its parts; `server` reads the requests to them and sends the responses
protocol  how a method becomes a request          results        what requests return
process   the system under test                   process_table  all processes of the host
disks/    the data disk and its faults            links/         the firewall, probes of links, and the relay
clocks/   shifted clocks                          limits         CPU and memory pressure
files     uploads and downloads                   host           programs and system calls
sweep     removes leftovers of crashed runs       polling        bounded waits, also for the controller

archive   packs these files for a host; `launch` starts them; `connection` is the controller's end
"""
