// Prints results from each library on the serial port, and halts.
#include <avr/eeprom.h>
#include <avr/interrupt.h>
#include <avr/pgmspace.h>
#include <avr/sleep.h>
#include <math.h>
#include <stdio.h>

struct Port {
  Port() { UCSR0B = _BV(TXEN0); }
  virtual int put(char c) {
    loop_until_bit_is_set(UCSR0A, UDRE0);
    UDR0 = c;
    return 0;
  }
} port;

volatile long long large = 1000000007;
volatile long double two = 2;

int main() {
  fdevopen([](char c, FILE *) { return port.put(c); }, nullptr);
  eeprom_write_byte(nullptr, 42);
  printf_P(PSTR("%d %ld %.3f "), eeprom_read_byte(nullptr), (long)(large * large % 999983), sinf(two));
  printf("%ld\n", (long)((sqrtl(two) - 1.41421L) * 1e14L));
  cli();
  sleep_mode();
}
