// The types and functions that the output of f2c needs. Unlike those of libf2c, they are inlined and export no symbols.
#pragma once

typedef int integer, logical, ftnlen;
typedef float real;
typedef double doublereal;
typedef struct { real r, i; } complex;
typedef struct { doublereal r, i; } doublecomplex;
typedef char *address;
typedef logical (*L_fp)();
#define VOID void
#define TRUE_ 1
#define FALSE_ 0

void xerbla_(const char *name, const integer *info);
#define xerbla_(name, info, length) xerbla_(name, info)

#define abs(x) _Generic((x), integer: __builtin_abs(x), real: __builtin_fabsf(x), doublereal: __builtin_fabs(x))
#define min(a, b) ((a) <= (b) ? (a) : (b))
#define max(a, b) ((a) >= (b) ? (a) : (b))
#define atan2 __builtin_atan2
#define cos __builtin_cos
#define exp __builtin_exp
#define log __builtin_log
#define sin __builtin_sin
#define sqrt __builtin_sqrt
#define d_imag(z) ((z)->i)
#define r_imag d_imag
#define d_lg10(x) __builtin_log10(*(x))
#define r_lg10 d_lg10
#define d_sign(a, b) __builtin_copysign(*(a), *(b))
#define r_sign(a, b) __builtin_copysignf(*(a), *(b))
#define i_nint(x) ((integer)__builtin_round(*(x)))
#define i_dnnt i_nint
#define i_len(text, length) (length)
#define pow_dd(x, y) __builtin_pow(*(x), *(y))
#define pow_di(x, n) __builtin_pow(*(x), *(n))
#define pow_ri(x, n) ((real)pow_di(x, n))
#define pow_ii(x, n) ((integer)pow_di(x, n))
#define z_abs(z) __builtin_hypot((z)->r, (z)->i)
#define c_abs(z) __builtin_hypotf((z)->r, (z)->i)

#define LOAD(z) __builtin_complex((double)(z)->r, (double)(z)->i)
#define STORE(to, z) ({ double _Complex value = (z); (to)->r = __real__ value, (to)->i = __imag__ value; })
#define d_cnjg(to, z) ((to)->r = (z)->r, (to)->i = -(z)->i)
#define r_cnjg d_cnjg
#define z_div(to, a, b) STORE(to, divide(LOAD(a), LOAD(b)))
#define c_div z_div
#define z_exp(to, z) STORE(to, __builtin_cexp(LOAD(z)))
#define c_exp z_exp
#define z_sqrt(to, z) STORE(to, __builtin_csqrt(LOAD(z)))
#define c_sqrt z_sqrt
#define pow_zi(to, z, n) STORE(to, power(LOAD(z), *(n)))
#define pow_ci pow_zi

// Smith's method, which avoids most overflows.
static inline double _Complex divide(double _Complex x, double _Complex y) {
  double a = __real__ x, b = __imag__ x, c = __real__ y, d = __imag__ y;
  if (abs(c) < abs(d)) {
    double ratio = c / d, divisor = c * ratio + d;
    return __builtin_complex((a * ratio + b) / divisor, (b * ratio - a) / divisor);
  }
  double ratio = d / c, divisor = d * ratio + c;
  return __builtin_complex((b * ratio + a) / divisor, (b - a * ratio) / divisor);
}

static inline double _Complex power(double _Complex z, integer n) {
  double _Complex result = 1;
  if (n < 0) z = divide(1, z);
  for (; n != 0; n /= 2, z *= z)
    if (n % 2 != 0) result *= z;
  return result;
}

// Fortran pads strings with blanks.
static inline void s_copy(char *to, const char *from, ftnlen to_length, ftnlen from_length) {
  for (ftnlen i = 0; i < to_length; i++) to[i] = i < from_length ? from[i] : ' ';
}

static inline integer s_cmp(const char *a, const char *b, ftnlen a_length, ftnlen b_length) {
  for (ftnlen i = 0; i < max(a_length, b_length); i++) {
    integer difference = (i < a_length ? a[i] : ' ') - (i < b_length ? b[i] : ' ');
    if (difference != 0) return difference;
  }
  return 0;
}

static inline void s_cat(char *to, char **parts, const integer *lengths, const integer *count, ftnlen length) {
  for (integer i = 0, at = 0; i < *count && at < length; at += lengths[i++])
    s_copy(to + at, parts[i], length - at, lengths[i]);
}

// Functions of Fortran 90, under the names that to_f77.py gives them.
#define iceiling_(x) ((integer)__builtin_ceil(*(x)))
#define iexponent_(x) ({ int exponent; __builtin_frexp(*(x), &exponent); exponent; })
// A NaN is the maximum only if all elements are NaN.
#define maxloc_(x, n) ({ \
  integer best = 0; \
  for (integer next = 1; next < *(n); next++) \
    if ((x)[next] > (x)[best] || (__builtin_isnan((x)[best]) && !__builtin_isnan((x)[next]))) best = next; \
  best + 1; \
})
