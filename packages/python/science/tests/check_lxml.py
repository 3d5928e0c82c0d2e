import io
from xml.dom.pulldom import SAX2DOM

from lxml import etree, html, isoschematron, objectify, sax
from lxml.builder import E
from lxml.html.diff import htmldiff

text = b'<list><item price="2">tea</item><item price="3.5">cake</item></list>'
root = etree.fromstring(text)
assert etree.tostring(E.list(E.item("tea", price="2"), E.item("cake", price="3.5")), method="c14n") == text
assert root.xpath("sum(//@price)") == 5.5
assert root.xpath("twice(2)", extensions={(None, "twice"): lambda _, it: 2 * it}) == 4
assert root.xpath("//*[re:test(., '^c')]/@price", namespaces={"re": "http://exslt.org/regular-expressions"}) == ["3.5"]
assert root.find("item[@price='2']").text == "tea"
assert [it.text for _, it in etree.iterparse(io.BytesIO(text), tag="item")] == ["tea", "cake"]
assert etree.fromstring("<?xml version='1.0' encoding='cp1252'?><a>€</a>".encode("cp1252")).text == "€"
assert etree.fromstring("<a>€ 🌊</a>").text == "€ 🌊"
try:
    etree.fromstring("<a>\n<b></a>")
except etree.XMLSyntaxError as error:
    assert error.lineno == 2
else:
    raise AssertionError("broken XML was read")

transform = etree.XSLT(etree.XML("""
  <stylesheet version="1.0" xmlns="http://www.w3.org/1999/XSL/Transform" xmlns:math="http://exslt.org/math">
    <output method="text"/>
    <template match="/">
      <message>started</message>
      <for-each select="//item"><sort select="."/><value-of select="."/></for-each>
      <value-of select="math:max(//@price)"/>
    </template>
  </stylesheet>"""))
assert str(transform(root)) == "caketea3.5" and transform.error_log[0].message == "started"

for validator in [
    etree.DTD(io.StringIO("<!ELEMENT a EMPTY>")),
    etree.RelaxNG(etree.XML('<element name="a" xmlns="http://relaxng.org/ns/structure/1.0"><empty/></element>')),
    etree.XMLSchema(etree.XML('<schema xmlns="http://www.w3.org/2001/XMLSchema"><element name="a"/></schema>')),
    isoschematron.Schematron(etree.XML("""
      <schema xmlns="http://purl.oclc.org/dsdl/schematron">
        <pattern><rule context="/*"><assert test="self::a">not a</assert></rule></pattern>
      </schema>""")),
]:
    assert validator.validate(E.a()) and not validator.validate(root) and validator.error_log

assert sum(objectify.fromstring("<a><n>1</n><n>2.5</n></a>").n) == 3.5
assert html.fromstring("<p>High<br>water &euro;").text_content() == "Highwater €"
assert "<ins>low</ins>" in htmldiff("<p>high water</p>", "<p>low water</p>")
handler = SAX2DOM()
sax.saxify(root, handler)
assert len(handler.document.getElementsByTagName("item")) == 2
