import io

from PIL import Image, ImageChops, ImageDraw, ImageFilter, ImageFont, ImageMath, ImageMorph, ImageStat, features

assert all(features.check(it) for it in ["freetype2", "jpg", "libjpeg_turbo", "raqm", "webp", "zlib"])


def save(image, kind, **options):
    file = io.BytesIO()
    image.save(file, kind, **options)
    return file.getvalue()


def load(data):
    image = Image.open(io.BytesIO(data))
    image.load()
    return image


def distance(a, b):
    return max(ImageStat.Stat(ImageChops.difference(a.convert("RGB"), b.convert("RGB"))).mean)


ramp = Image.linear_gradient("L").resize((64, 64))
image = Image.merge("RGB", [ramp, ramp.rotate(90), Image.radial_gradient("L").resize((64, 64))])
for kind in ["BMP", "PNG", "PPM", "QOI", "TGA", "TIFF"]:
    assert distance(image, load(save(image, kind))) == 0, kind
assert distance(image, load(save(image, "WEBP", lossless=True))) == 0
for kind in ["GIF", "JPEG", "WEBP"]:
    assert 0 < distance(image, load(save(image, kind))) < 8, kind
for kind in ["GIF", "PNG", "WEBP"]:
    animation = load(save(image, kind, save_all=True, append_images=[image.rotate(180)]))
    animation.seek(1)
    assert animation.n_frames == 2 and distance(animation, image.rotate(180)) < 8, kind

# libjpeg rejects this table with `longjmp`.
try:
    load(save(image, "JPEG").replace(b"\xff\xc4\x00\x1f\x00\x00", b"\xff\xc4\x00\x1f\x00\xff"))
except OSError:
    pass
else:
    raise AssertionError("a broken JPEG file was read")

font = ImageFont.load_default(20)
shaped = ImageFont.truetype(io.BytesIO(font.font_bytes), 20, layout_engine=ImageFont.Layout.RAQM)
for it in [font, shaped]:
    page = Image.new("L", (100, 30))
    ImageDraw.Draw(page).text((2, 2), "Tides", fill=255, font=it, stroke_width=1)
    left, top, right, bottom = page.getbbox()
    assert 40 < right - left < 60 and 12 < bottom - top < 22
assert bytes(shaped.getmask("a!", direction="rtl")) == bytes(shaped.getmask("!a"))

dot = Image.new("L", (5, 5))
dot.putpixel((2, 2), 255)
assert ImageMorph.MorphOp(op_name="dilation8").apply(dot)[1].getbbox() == (1, 1, 4, 4)
assert ImageMath.lambda_eval(lambda it: it["a"] * 2 + 1, a=dot).getextrema() == (1, 511)
assert dot.filter(ImageFilter.BoxBlur(1)).getpixel((1, 1)) == 28
assert Image.fromarrow(dot, "L", dot.size) == dot and dot.__arrow_c_schema__()
