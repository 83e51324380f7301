/**
 * The cases of the CEL specification to which Kubernetes gives another result, mostly because it has an older
 * string library. Skedia follows Kubernetes, whose results `test/upstream/cel/` records.
 */
export const specificationDeviations: readonly string[] = [
  '{true:1,false:2,true:3}[true]',
  "{'null_key': dyn(null)}.?null_key.invalid.hasValue()",
  '{true: dyn(0)}[?true].absent.hasValue()',
  '"%.6e".format([1052.032911275])',
  '"%e".format([2.71828])',
  '"%e".format([double("NaN")])',
  '"%e".format([double("Infinity")])',
  '"%e".format([double("-Infinity")])',
  '"%f".format([double("Infinity")])',
  '"%f".format([double("-Infinity")])',
  '"%s".format([["abc", 3.14, null, [9, 8, 7, 6], timestamp("2023-02-03T23:31:20Z")]])',
  '"%s".format([{"key1": b"xyz", "key5": null, "key2": duration("2h"), "key4": true, "key3": 2.71828}])',
  '"%s".format([{1: "value1", uint(2): "value2", true: double("NaN")}])',
  '"%e".format([dyn(2.71828)])',
  '"%s".format([[double("NaN"), double("Infinity"), double("-Infinity")]])',
  '"%s".format([dyn([6, 4.2, "a string"])])',
  '"%s".format([{"strKey":"x", 6:duration("422s"), true:42}])',
  'str_var.format([1052.032911275])',
  "'tacocat'.indexOf('a', 30) == -1",
  "'tacocat'.lastIndexOf('a', 30) == -1",
]
