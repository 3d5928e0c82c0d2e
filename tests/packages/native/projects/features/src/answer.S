  .globl answer
answer:
#ifdef __x86_64__
  mov $42, %eax
#else
  mov w0, #42
#endif
  ret
