// Prints 84 on the serial port, and halts.
#include <avr/interrupt.h>
#include <avr/sleep.h>
#include <stdlib.h>

volatile int ticks = 40;
int twice(int);

ISR(TIMER0_OVF_vect) {
  if (++ticks == 42) TCCR0B = 0;
}

int main(void) {
  char text[8];
  UCSR0B = _BV(TXEN0);
  TIMSK0 = _BV(TOIE0);
  TCCR0B = _BV(CS00);
  sei();
  while (TCCR0B) {}
  cli();
  for (char *next = itoa(twice(ticks), text, 10);; next++) {
    loop_until_bit_is_set(UCSR0A, UDRE0);
    UDR0 = *next ? *next : '\n';
    if (!*next) break;
  }
  sleep_mode();
}
