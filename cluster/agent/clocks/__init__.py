"""A node's own clocks. Only its processes see them; the machine's clock is never set.

node_clock  the requests; it chooses between `vdso_clock` and `faketime`
vdso_clock  clocks for any program on x86_64, made of the following parts
offsets     the shared memory that says how far the clocks are from the machine's
vdso        gives a new program the functions of `clock_functions.s`, which add these offsets
calls       intercepts the system calls that start a program or wait until a time
deadlines   ends such waits when the node's clock says so     timer_files  the same for a timerfd
standstill  stops all threads for a skip                      tracee       one thread under ptrace
programs    what a program is written in                           shells       keeps their `exec` from failing
faketime    libfaketime: for `time-rate`, and where `vdso_clock` cannot work
"""
