# Replacements for the vDSO's clock_gettime, gettimeofday and time, for x86_64. `vdso.py` has the assembled bytes.
#
# They are the first of three pages. The second belongs to the process: the address of the kernel's clock_gettime, and
# the version of the offsets that the process has last used. The third is shared, and `offsets.py` describes it.

        .set original, start + 0x1000
        .set seen, start + 0x1008
        .set version, start + 0x2000
        .set slots, start + 0x2020
        .set SKIPPED, 0
        .set WALL, 8
        .set SINCE, 16
        .set DRIFT, 24
        .set DRIFT_BITS, 24
        .set WALL_CLOCKS, 0x921         # REALTIME, REALTIME_COARSE, REALTIME_ALARM, TAI
        .set STEADY_CLOCKS, 0x2d2       # MONOTONIC, MONOTONIC_RAW, MONOTONIC_COARSE, BOOTTIME, BOOTTIME_ALARM

        .text
start:
clock_gettime:                          # (edi: clock, rsi: timespec)
        cmp $11, %edi
        ja unchanged
        mov $WALL_CLOCKS | STEADY_CLOCKS, %eax
        bt %edi, %eax
        jc shifted
unchanged:
        jmp *original(%rip)
shifted:
        push %rbx
        push %r12
        push %r13
        mov %edi, %r12d
        mov %rsi, %r13
again:
        mov version(%rip), %rbx
        mov %r12d, %edi
        mov %r13, %rsi
        call *original(%rip)
        test %eax, %eax
        jnz done
        imul $1000000000, (%r13), %rcx
        add 8(%r13), %rcx               # the machine's time in nanoseconds
        mov %ebx, %eax
        and $1, %eax
        shl $5, %eax
        lea slots(%rip), %r8
        add %rax, %r8
        add SKIPPED(%r8), %rcx
        mov $WALL_CLOCKS, %eax
        bt %r12d, %eax
        jnc added
        mov %rcx, %rax
        sub SINCE(%r8), %rax
        imulq DRIFT(%r8)
        shrd $DRIFT_BITS, %rdx, %rax
        add WALL(%r8), %rax
        add %rax, %rcx
        jns added
        xor %ecx, %ecx                  # no clock shows a time before 1970
added:
        cmp version(%rip), %rbx
        jne again                       # the offsets have changed meanwhile
        cmp seen(%rip), %rbx
        je store
        mov %rbx, seen(%rip)
store:
        mov %rcx, %rax
        xor %edx, %edx
        mov $1000000000, %ecx
        div %rcx
        mov %rax, (%r13)
        mov %rdx, 8(%r13)
        xor %eax, %eax
done:
        pop %r13
        pop %r12
        pop %rbx
        ret

        .org 0xe0, 0xcc
gettimeofday:                           # (rdi: timeval or null, rsi: timezone or null)
        test %rsi, %rsi
        jz 1f
        movq $0, (%rsi)
1:      test %rdi, %rdi
        jz 2f
        push %rdi
        mov %rdi, %rsi
        xor %edi, %edi
        call clock_gettime
        pop %rdi
        mov 8(%rdi), %rax
        xor %edx, %edx
        mov $1000, %ecx
        div %rcx
        mov %rax, 8(%rdi)
2:      xor %eax, %eax
        ret

        .org 0x120, 0xcc
time:                                   # (rdi: time_t or null)
        push %rdi
        sub $16, %rsp
        mov %rsp, %rsi
        xor %edi, %edi
        call clock_gettime
        pop %rax
        pop %rdx
        pop %rdi
        test %rdi, %rdi
        jz 1f
        mov %rax, (%rdi)
1:      ret
