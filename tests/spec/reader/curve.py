"""Ed25519 with the strict rules of SPEC §10.1. Slow, and not for secrets of value."""

from functools import cache
from hashlib import sha512

from misreadings import misread

P = 2**255 - 19
L = 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, -1, P) % P
ROOT = pow(2, (P - 1) // 4, P)
IDENTITY = (0, 1)


def add(p, q):
    """Adds points in extended coordinates."""
    a, b = (p[1] - p[0]) * (q[1] - q[0]) % P, (p[1] + p[0]) * (q[1] + q[0]) % P
    c, d = 2 * p[3] * q[3] * D % P, 2 * p[2] * q[2] % P
    e, f, g, h = b - a, d - c, d + c, b + a
    return e * f % P, g * h % P, f * g % P, e * h % P


@cache
def multiply(scalar, point):
    result, power = (0, 1, 1, 0), (*point, 1, point[0] * point[1] % P)
    while scalar:
        if scalar & 1:
            result = add(result, power)
        power, scalar = add(power, power), scalar >> 1
    return affine(result)


def affine(point):
    inverse = pow(point[2], -1, P)
    return point[0] * inverse % P, point[1] * inverse % P


def plus(p, q):
    return affine(add((*p, 1, p[0] * p[1] % P), (*q, 1, q[0] * q[1] % P)))


def encode(point):
    return (point[1] | (point[0] & 1) << 255).to_bytes(32, "little")


def decode(data):
    """Returns a point, or `None` if `data` is not the canonical form of a point on the curve."""
    number = int.from_bytes(data, "little")
    sign, y = number >> 255, (number & (1 << 255) - 1) % P
    square = (y * y - 1) * pow(D * y * y + 1, -1, P) % P
    x = pow(square, (P + 3) // 8, P)
    x = x if x * x % P == square else x * ROOT % P
    if x * x % P != square:
        return None
    point = (-x % P if x & 1 != sign else x, y)
    return point if encode(point) == data or misread("points not canonical") else None


def small(point):
    return multiply(8, point) == IDENTITY


BASE = decode(bytes([0x58] + [0x66] * 31))


def weak(key):
    point = decode(key)
    return point is None or (small(point) and not misread("keys of small order"))


def challenge(r, key, message):
    return int.from_bytes(sha512(r + key + message).digest(), "little") % L


def verify(key, message, signature):
    r, s = decode(signature[:32]), int.from_bytes(signature[32:], "little")
    if weak(key) or r is None or (small(r) and not misread("R of small order")):
        return False
    if s >= L and not misread("scalars not canonical"):
        return False
    product = multiply(challenge(signature[:32], key, message), decode(key))
    right = plus(r, product)
    if misread("equation with cofactor"):
        return multiply(8, multiply(s, BASE)) == multiply(8, right)
    return multiply(s, BASE) == right


def secret_scalar(secret):
    """Returns the scalar of a secret key, and the prefix from which nonces are made."""
    digest = sha512(secret).digest()
    scalar = int.from_bytes(digest[:32], "little") & (1 << 254) - 8 | 1 << 254
    return scalar, digest[32:]


def public(secret):
    return encode(multiply(secret_scalar(secret)[0], BASE))


def sign(secret, message):
    scalar, prefix = secret_scalar(secret)
    nonce = int.from_bytes(sha512(prefix + message).digest(), "little") % L
    r = encode(multiply(nonce, BASE))
    s = (nonce + challenge(r, public(secret), message) * scalar) % L
    return r + s.to_bytes(32, "little")
