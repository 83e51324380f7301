/**
 * Compiles and evaluates the CEL expressions that select devices.
 *
 * Source: k8s.io/dynamic-resource-allocation cel/compile.go.
 */
import type { SizeLimits } from '../cel/cost-estimate.ts'
import { CompileError } from '../cel/errors.ts'
import { readSemver } from '../cel/library/amounts.ts'
import { quantityType, readQuantity } from '../cel/library/quantities.ts'
import { semverFunctions } from '../cel/portability.ts'
import { compile, costPerCallMax, type CelProgram } from '../cel/program.ts'
import { bool, dyn, int, mapOf, objectOf, opaque, string } from '../cel/types.ts'
import { CelMap, type CelValue, fromJson, type MapKey } from '../cel/values.ts'
import type { Features } from '../features.ts'
import { checkCount, checkEach, checkLength, collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import type { Device, DeviceAttribute, DeviceSelector } from '../types.ts'
import { qualify } from './names.ts'

const selectorsMax = 32
const expressionBytesMax = 10 * 1024

const deviceType = objectOf('kubernetes.DRADevice', {
  driver: string,
  allowMultipleAllocations: bool,
  attributes: mapOf(string, mapOf(string, dyn)),
  capacity: mapOf(string, mapOf(string, opaque(quantityType))),
})

/** @throws CompileError */
export function compileSelector(expression: string): CelProgram {
  const extensions = ['cel.bind', ...semverFunctions]
  return compile(expression, {
    variables: new Map([['device', deviceType]]),
    resultTypes: [bool],
    acceptsUntypedResult: true,
    extensions,
  })
}

/**
 * The value of `device`. An unknown domain is an empty map, so that `has()` works for any driver's device.
 */
export function deviceVariable(driver: string, device: Device): CelValue {
  const byDomain = <T>(entries: Readonly<Record<string, T>> | undefined, valueOf: (entry: T) => CelValue) => {
    const domains = new Map<string, Map<MapKey, CelValue>>()
    for (const [name, entry] of Object.entries(entries ?? {})) {
      const [domain = '', id = ''] = qualify(driver, name).split('/')
      domains.set(domain, (domains.get(domain) ?? new Map<MapKey, CelValue>()).set(id, valueOf(entry)))
    }
    const maps = new Map<MapKey, CelValue>(
      [...domains].map(([domain, values]) => [domain, CelMap.of(values)]),
    )
    return CelMap.withFallback(maps, CelMap.of(new Map()))
  }
  return CelMap.lazy(
    new Map<string, () => CelValue>([
      ['driver', () => driver],
      ['allowMultipleAllocations', () => device.allowMultipleAllocations === true],
      ['attributes', () => byDomain(device.attributes, attributeValue)],
      ['capacity', () => byDomain(device.capacity, ({ value }) => readQuantity(String(value ?? 0)))],
    ]),
  )
}

function attributeValue(attribute: DeviceAttribute): CelValue {
  if (attribute.version !== undefined) return readSemver(attribute.version)
  return attribute.int === undefined
    ? (attribute.bool ?? attribute.string ?? null)
    : fromJson(attribute.int, int)
}

export function selectorProblems(
  field: string,
  selectors: readonly DeviceSelector[] | undefined,
  features: Features,
): FieldErrors {
  return collect(
    checkCount(field, selectors, selectorsMax),
    checkEach(field, selectors, (at, { cel }) =>
      cel
        ? expressionProblems(`${at}.cel.expression`, cel.expression ?? '', features)
        : [required(`${at}.cel`)],
    ),
  )
}

function expressionProblems(field: string, expression: string, features: Features): FieldErrors {
  const tooLong = checkLength(field, expression, expressionBytesMax)
  if (tooLong.length > 0) return tooLong
  try {
    const program = compileSelector(expression)
    const problem = program.portabilityProblem(features)
    const isTooCostly = (isLenient: boolean): boolean =>
      program.estimateCost(deviceLimits, { isLenient }) > costPerCallMax
    // A lenient cluster only warns about these problems, so that a template stored by an earlier release
    // still produces valid claims.
    return collect(
      problem !== undefined && { ...invalidValue(field, expression, problem.message), isTolerable: true },
      isTooCostly(false) && {
        ...forbiddenField(field, 'too complex, exceeds cost limit'),
        isTolerable: !isTooCostly(true),
      },
    )
  } catch (error) {
    if (!(error instanceof CompileError)) throw error
    return [invalidValue(field, expression, `compilation failed: ${error.message}`)]
  }
}

/** A device has at most 32 attributes and capacities. */
const deviceLimits: SizeLimits = (path) => (path.length === 0 ? 0 : 32)
