.include "include/seven.inc"
.global seven
seven:
  ldi r24, SEVEN
  ret
