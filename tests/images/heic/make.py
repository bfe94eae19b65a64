"""Writes the HEIC fixtures, and the PNGs that they were encoded from. sharp cannot encode HEVC.

usage, in this folder: pip install pillow-heif==1.9.0 && python make.py
"""

import io
import subprocess

import pillow_heif
from PIL import Image, ImageCms

SIZE = (101, 75)  # Odd sides need a crop.
DISPLAY_P3 = """
const { sharp, noise } = await import("../pictures.mjs");
process.stdout.write((await sharp(await noise(1, 1).withIccProfile("p3").png().toBuffer()).metadata()).icc);
"""


def save(name, picture, orientation=1, **options):
    exif = Image.Exif()
    exif.update({0x010F: "Phonemaker", 0x0112: orientation})
    file = pillow_heif.from_pillow(picture) if isinstance(picture, Image.Image) else picture
    file.save(f"{name}.heic", quality=65, exif=exif.tobytes(), **options)


alpha = Image.new("RGBA", SIZE)
alpha.putdata([(25 + 2 * x, 20 + 3 * y, 220 - x - y, 255 - 2 * x) for y in range(SIZE[1]) for x in range(SIZE[0])])
plain = alpha.convert("RGB")
alpha.save("alpha.png", optimize=True)
plain.save("plain.png", optimize=True)
profile = subprocess.check_output(["node", "--input-type=module", "-e", DISPLAY_P3])
wide = ImageCms.profileToProfile(plain, ImageCms.createProfile("sRGB"), io.BytesIO(profile))
deep = pillow_heif.from_bytes("RGB;16", SIZE, bytes(byte for byte in wide.tobytes() for _ in range(2)))

# As from an iPhone: sideways tiles, an ICC profile, and the range and matrix only in the stream.
save("phone", wide.transpose(Image.ROTATE_90), 6, tile_size=64, save_nclx_profile=False)
save("mirrored", plain.transpose(Image.TRANSPOSE), 5)
save("limited", plain, full_range_flag=0, matrix_coefficients=1)
save("10-bit", deep, color_primaries=12, transfer_characteristics=13)
save("pq", deep, color_primaries=9, transfer_characteristics=16)
save("444", plain, chroma=444)
save("alpha", alpha)
save("premultiplied", pillow_heif.from_bytes("RGBa", SIZE, alpha.convert("RGBa").tobytes()))
