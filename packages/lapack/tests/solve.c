// Solves random problems, and checks the residuals. The linker compares these prototypes with the library.
#include <cblas.h>
#include <complex.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

typedef double D;
typedef double complex Z;
void dgesv_(int *, int *, D *, int *, int *, D *, int *, int *);
void sgesv_(int *, int *, float *, int *, int *, float *, int *, int *);
void dsyevd_(char *, char *, int *, D *, int *, D *, D *, int *, int *, int *, int *);
void dsyev_2stage_(char *, char *, int *, D *, int *, D *, D *, int *, int *);
void dgesdd_(char *, int *, int *, D *, int *, D *, D *, int *, D *, int *, D *, int *, int *, int *);
void dgesvdx_(char *, char *, char *, int *, int *, D *, int *, D *, D *, int *, int *, int *, D *, D *, int *, D *,
              int *, D *, int *, int *, int *);
void zgeev_(char *, char *, int *, Z *, int *, Z *, Z *, int *, Z *, int *, Z *, int *, D *, int *);
void dgges3_(char *, char *, char *, int (*)(D *, D *, D *), int *, D *, int *, D *, int *, int *, D *, D *, D *, D *,
             int *, D *, int *, D *, int *, int *, int *);
void dpstrf_(char *, int *, D *, int *, int *, int *, D *, D *, int *);
int ilaenv_(int *, char *, char *, int *, int *, int *, int *, int, int);
void clartg_(float complex *, float complex *, float *, float complex *, float complex *);
float slamch_(char *);
Z zdotc_(int *, Z *, int *, Z *, int *);

// Large enough for the blocked algorithms.
enum { N = 150, SIZE = N * N, WORK = 20 * SIZE };
static int n = N, one = 1, lwork = WORK, info, count, iwork[WORK], failures;
static D original[SIZE], symmetric[SIZE], a[SIZE], b[SIZE], u[SIZE], v[SIZE], w[N], x[N], y[N], work[WORK];

#define EACH(i, end) for (int i = 0; i < (end); i++)
#define CHECK(condition) (info == 0 && (condition) ? 0 : (failures++, printf("line %d: info %d\n", __LINE__, info)))
#define COPY(to, from) memcpy(to, from, sizeof to)

// The norm of `left * middle * op(right) - expected`.
static D residual(D *left, D *middle, CBLAS_TRANSPOSE op, D *right, D *expected) {
  static D product[SIZE], result[SIZE];
  COPY(result, expected);
  cblas_dgemm(CblasColMajor, CblasNoTrans, CblasNoTrans, N, N, N, 1, left, N, middle, N, 0, product, N);
  cblas_dgemm(CblasColMajor, CblasNoTrans, op, N, N, N, 1, product, N, right, N, -1, result, N);
  return cblas_dnrm2(SIZE, result, 1);
}

static D *diagonal(D *values) {
  static D matrix[SIZE];
  EACH(i, N) matrix[i * N + i] = values[i];
  return matrix;
}

static int positive(D *real, D *imaginary, D *divisor) { return *real * *divisor > 0; }

static void linear_systems(void) {
  EACH(i, N) x[i] = i;
  cblas_dgemv(CblasColMajor, CblasNoTrans, N, N, 1, original, N, x, 1, 0, y, 1);
  static float matrix[SIZE], vector[N];
  EACH(i, SIZE) matrix[i] = a[i] = original[i];
  EACH(i, N) vector[i] = y[i];
  dgesv_(&n, &one, a, &n, iwork, y, &n, &info);
  EACH(i, N) CHECK(fabs(y[i] - i) < 1e-9);
  sgesv_(&n, &one, matrix, &n, iwork, vector, &n, &info);
  EACH(i, N) CHECK(fabs(vector[i] - i) < 0.1);

  cblas_dsyrk(CblasColMajor, CblasLower, CblasNoTrans, N, 70, 1, original, N, 0, a, N);
  dpstrf_("L", &n, a, &n, iwork, &count, &(D){1e-9}, work, &info);
  info -= 1;  // The matrix is singular.
  CHECK(count == 70);
  EACH(i, 69) CHECK(a[i * N + i] >= a[(i + 1) * N + i + 1]);
}

static void decompositions(void) {
  COPY(a, symmetric);
  dsyevd_("V", "U", &n, a, &n, w, work, &lwork, iwork, &lwork, &info);
  CHECK(residual(a, diagonal(w), CblasTrans, a, symmetric) < 1e-11);
  COPY(a, symmetric);
  dsyev_2stage_("N", "L", &n, a, &n, x, work, &lwork, &info);
  EACH(i, N) CHECK(fabs(x[i] - w[i]) < 1e-11);

  COPY(a, original);
  dgesdd_("A", &n, &n, a, &n, w, u, &n, v, &n, work, &lwork, iwork, &info);
  CHECK(residual(u, diagonal(w), CblasNoTrans, v, original) < 1e-11);
  COPY(a, original);
  dgesvdx_("V", "V", "A", &n, &n, a, &n, x, y, &one, &n, &count, w, u, &n, v, &n, work, &lwork, iwork, &info);
  CHECK(count == N && residual(u, diagonal(w), CblasNoTrans, v, original) < 1e-10);

  COPY(a, original);
  COPY(b, symmetric);
  dgges3_("V", "V", "S", positive, &n, a, &n, b, &n, &count, x, y, w, u, &n, v, &n, work, &lwork, iwork, &info);
  CHECK(residual(u, a, CblasTrans, v, original) < 1e-11 && residual(u, b, CblasTrans, v, symmetric) < 1e-11);
  EACH(i, N) CHECK(positive(x + i, y + i, w + i) == (i < count));
}

static void complex_numbers(void) {
  static Z matrix[SIZE], copy[SIZE], vectors[SIZE], values[N], space[WORK];
  EACH(i, SIZE) copy[i] = matrix[i] = original[i] + I * symmetric[i];
  zgeev_("N", "V", &n, copy, &n, values, NULL, &one, vectors, &n, space, &lwork, work, &info);
  EACH(i, N) {
    Z *vector = vectors + i * N;
    CHECK(cabs(zdotc_(&n, vector, &one, vector, &one) - 1) < 1e-13);
    cblas_zcopy(N, vector, 1, space, 1);
    cblas_zgemv(CblasColMajor, CblasNoTrans, N, N, &(Z){-1}, matrix, N, vector, 1, values + i, space, 1);
    CHECK(cblas_dznrm2(N, space, 1) < 1e-11);
  }
  float complex dot, factors[] = {1 + 2 * I, 3 + 4 * I};
  cblas_cdotu_sub(1, factors, 1, factors + 1, 1, &dot);
  CHECK(dot == -5 + 10 * I);
  float cosine;
  clartg_(&(float complex){0}, &(float complex){0}, &cosine, factors, &dot);
  CHECK(cosine == 1 && dot == 0);
}

int main(void) {
  EACH(i, SIZE) original[i] = drand48() - 0.5;
  EACH(i, N) EACH(j, N) symmetric[i * N + j] = original[i * N + j] + original[j * N + i];
  CHECK(ilaenv_(&one, "DGETRF", " ", &n, &n, &n, &n, 6, 1) == 64);
  CHECK(slamch_("Precision") == 0x1p-23f);
  CHECK(cblas_dnrm2(2, (D[]){0x3p1000, 0x4p1000}, 1) == 0x5p1000);
  CHECK(cblas_snrm2(2, (float[]){0x3p-140, 0x4p-140}, 1) == 0x5p-140f);
  linear_systems();
  decompositions();
  complex_numbers();

  // The size of the workspace shows that a routine gets the block size too.
  dsyevd_("N", "U", &n, a, &n, w, work, &(int){-1}, iwork, &lwork, &info);
  CHECK(work[0] == (2 + 32) * N);
  // An invalid argument does not end the program.
  dgesv_(&(int){-1}, &one, a, &n, iwork, y, &n, &info);
  if (info == -1 && failures == 0) puts("all passed");
}
