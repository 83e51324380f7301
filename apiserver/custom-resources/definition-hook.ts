/**
 * The registry hook for CRDs. It validates schemas incrementally so that a large one does not block the event
 * loop, and adds the cleanup finalizer on deletion.
 */
import { partPath } from '../../lib/api/apiextensions/definition-validation.ts'
import { asSchema } from '../../lib/api/apiextensions/json-schema.ts'
import { schemaProblems } from '../../lib/api/apiextensions/schema-validation.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { untolerated } from '../../lib/api/leniency.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import type { FieldError } from '../../lib/api/meta/field-error.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { invalid } from '../../lib/api/meta/status.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { Named } from '../../lib/api/persisted.ts'
import type { CustomResourceDefinitionVersion } from '../../lib/api/types.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { type ResourceHook, unprepared } from '../registry/hooks.ts'
import type { RegistryParts } from '../registry/registry-parts.ts'
import { markForCleanup } from './cleanup.ts'

/** The number of schema nodes to validate before yielding. */
const stepsAtOnce = 500

type HookParts = Pick<RegistryParts, 'clock' | 'features'>

export function definitionHook(parts: HookParts): ResourceHook {
  return {
    beforeCreate: async (scope, object) => {
      await checkSchemas(parts, scope.warnings, object, undefined)
      return unprepared(object)
    },
    beforeUpdate: async (scope, next, previous) => {
      if (scope.subresource === '') await checkSchemas(parts, scope.warnings, next, previous)
      return unprepared(next)
    },
    shapeDeletion: (object, nowMs) => markForCleanup(object, formatApiTime(nowMs)),
  }
}

/** Skips unchanged schemas. @throws ApiError 422 */
async function checkSchemas(
  parts: HookParts,
  warnings: string[],
  next: Named<KubeObject>,
  previous: KubeObject | undefined,
): Promise<void> {
  const { spec } = asKind('CustomResourceDefinition', next)
  const before = previous ? asKind('CustomResourceDefinition', previous).spec.versions : []
  const problems: FieldError[] = []
  for (const [index, version] of spec.versions.entries()) {
    const old = before.find(({ name }) => name === version.name)
    if (old !== undefined && deepEqual(old.schema, version.schema)) continue
    const path = `${partPath(spec, index, 'schema')}.openAPIV3Schema`
    if (problems.some(({ field }) => field.startsWith(path))) continue
    problems.push(...untolerated(parts.features, warnings, await problemsOf(parts, version, path)))
  }
  if (problems.length > 0)
    throw invalid(
      { group: 'apiextensions.k8s.io', resource: 'CustomResourceDefinition' },
      next.metadata.name,
      problems,
    )
}

async function problemsOf(
  { clock, features }: HookParts,
  { schema, subresources }: CustomResourceDefinitionVersion,
  path: string,
): Promise<readonly FieldError[]> {
  if (schema?.openAPIV3Schema === undefined) return []
  const steps = schemaProblems(
    asSchema(schema.openAPIV3Schema),
    path,
    subresources?.status !== undefined,
    features,
  )
  for (let count = 1; ; count += 1) {
    const step = steps.next()
    if (step.done === true) return step.value
    if (count % stepsAtOnce === 0) await sleep(clock, 0)
  }
}
