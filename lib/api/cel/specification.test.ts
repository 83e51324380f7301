/** The conformance tests of the CEL specification, as far as they apply to Kubernetes' dialect. */
import { isDeepStrictEqual } from 'node:util'
import { tests } from '@bufbuild/cel-spec/testdata/conformance.js'
import t from 'tap'
import { trusted } from '../meta/json.ts'
import { CelError, CompileError } from './errors.ts'
import { specificationDeviations } from './deviations.fixture.ts'
import { compile } from './program.ts'
import { dyn } from './types.ts'
import { CelList, CelMap, type CelValue, mapKeyOf, TypeValue, Uint } from './values.ts'

/** `cel.expr.Value` in protobuf's JSON form. */
interface Value {
  readonly boolValue?: boolean
  readonly stringValue?: string
  readonly int64Value?: string
  readonly uint64Value?: string
  readonly doubleValue?: number | string
  readonly bytesValue?: string
  readonly typeValue?: string
  readonly listValue?: { readonly values?: readonly Value[] }
  readonly mapValue?: { readonly entries?: readonly { readonly key: Value; readonly value: Value }[] }
}

interface Case {
  readonly name: string
  readonly expr: string
  readonly bindings?: Readonly<Record<string, { readonly value: Value }>>
  readonly value?: Value
  readonly evalError?: unknown
}

/** The other suites need protobuf messages, or extensions that Kubernetes does not enable. */
const suiteNames =
  `basic comparisons conversions fields fp_math integer_math lists logic macros macros2 optionals parse
  plumbing string string_ext timestamps`.split(/\s+/)
/** Kubernetes always type-checks, and has no protobuf messages, containers or dotted variable names. */
const inapplicable = /"(disableCheck|container|objectValue|a\.b[.\w]*)":|TestAllTypes|google\.protobuf\.\w+\{/
/** Kubernetes refuses list and map literals of mixed types, and field names in backquotes. */
const refusedByKubernetes = /expected type '.*' but found|`/

function valueOf(value: Value): CelValue {
  const { int64Value, uint64Value, doubleValue, bytesValue, typeValue, listValue, mapValue } = value
  if (int64Value !== undefined) return BigInt(int64Value)
  if (uint64Value !== undefined) return new Uint(BigInt(uint64Value))
  if (doubleValue !== undefined) return Number(doubleValue)
  if (bytesValue !== undefined) return new Uint8Array(Buffer.from(bytesValue, 'base64'))
  if (typeValue !== undefined) return new TypeValue(typeValue)
  if (listValue) return CelList.of((listValue.values ?? []).map(valueOf))
  if (!mapValue) return value.boolValue ?? value.stringValue ?? null
  return CelMap.of(
    new Map(mapValue.entries?.map((entry) => [mapKeyOf(valueOf(entry.key)) ?? '', valueOf(entry.value)])),
  )
}

function comparable(value: CelValue | undefined): unknown {
  if (value instanceof CelList) return Array.from(value, comparable)
  if (!(value instanceof CelMap)) return value
  return new Map(
    value
      .keys()
      .map(mapKeyOf)
      .map((key) => [key, comparable(value.get(key ?? ''))]),
  )
}

function verdictOf({
  expr,
  bindings = {},
  value = { boolValue: true },
  evalError,
}: Case): 'passed' | 'refused' | 'failed' {
  const variables = new Map(Object.entries(bindings).map(([name, bound]) => [name, valueOf(bound.value)]))
  try {
    const program = compile(expr, { variables: new Map([...variables.keys()].map((name) => [name, dyn])) })
    const found = comparable(program.evaluate(variables))
    return !evalError && isDeepStrictEqual(found, comparable(valueOf(value))) ? 'passed' : 'failed'
  } catch (error) {
    if (!(error instanceof CelError || error instanceof CompileError)) throw error
    if (evalError) return 'passed'
    return error instanceof CompileError && refusedByKubernetes.test(error.message) ? 'refused' : 'failed'
  }
}

void t.test('every applicable case of the specification passes', async (t) => {
  const cases = (tests.suites ?? [])
    .filter(({ name }) => suiteNames.includes(name))
    .flatMap(({ suites = [] }) => suites.flatMap((section) => section.tests ?? []))
    .map(({ original }) => trusted<Case>(original))
    .filter((one) => !inapplicable.test(JSON.stringify(one)))
  const verdicts = cases.map(verdictOf)
  t.same(
    cases.filter((_, index) => verdicts[index] === 'failed').map(({ expr }) => expr),
    specificationDeviations,
  )
  t.same(
    ['passed', 'refused'].map((verdict) => verdicts.filter((one) => one === verdict).length),
    [1216, 46],
  )
})
