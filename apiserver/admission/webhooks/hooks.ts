/**
 * Lists the configured webhooks in call order: by configuration name, then by position. Each configuration is
 * compiled once.
 */
import { compileMatchCondition } from '../../../lib/api/admissionregistration/expressions.ts'
import { mutatingWebhookConfigurations } from '../../../lib/api/admissionregistration/mutating-webhook-configuration.ts'
import { validatingWebhookConfigurations } from '../../../lib/api/admissionregistration/validating-webhook-configuration.ts'
import { CompileError } from '../../../lib/api/cel/errors.ts'
import type { Persisted } from '../../../lib/api/persisted.ts'
import type { MutatingWebhook, MutatingWebhookConfiguration } from '../../../lib/api/types.ts'
import type { Metrics } from '../../../lib/platform/metrics.ts'
import { kindPrefix } from '../../storage/keys.ts'
import type { StoredObject } from '../../storage/stored-object.ts'
import type { Lookup } from '../lookup.ts'
import type { CompiledCondition } from '../matching/match-conditions.ts'
import { keepSeries } from './webhook-metrics.ts'

export interface Hook {
  /** A unique ID built from the configuration, the index and the name. */
  readonly id: string
  readonly configuration: string
  readonly webhook: MutatingWebhook
  readonly conditions: readonly CompiledCondition[]
}

const kinds = {
  mutating: mutatingWebhookConfigurations,
  validating: validatingWebhookConfigurations,
}

function conditionsOf({ matchConditions = [] }: MutatingWebhook): readonly CompiledCondition[] {
  return matchConditions.flatMap(({ name, expression }) => {
    try {
      return [{ name, program: compileMatchCondition(expression) }]
    } catch (error) {
      // A newer release may have stored an expression that does not compile here. Fail it at evaluation time.
      if (error instanceof CompileError) return [{ name, program: compileMatchCondition('dyn([])[0]') }]
      throw error
    }
  })
}

function hooksOf({ metadata, webhooks = [] }: Persisted<MutatingWebhookConfiguration>): readonly Hook[] {
  return webhooks.map((webhook, index) => ({
    id: `${metadata.name}/${index}/${webhook.name}`,
    configuration: metadata.name,
    webhook,
    conditions: conditionsOf(webhook),
  }))
}

export type ListHooks = () => Promise<readonly Hook[]>

/** Reads the mutating or validating webhooks from the watch cache. */
export function configuredHooks(
  lookup: Lookup & { readonly metrics: Metrics },
  phase: keyof typeof kinds,
): ListHooks {
  const known = new WeakMap<StoredObject, readonly Hook[]>()
  const kind = kinds[phase]
  let seenChanges = 0
  return async () => {
    const cacher = await lookup.cachers.stale(kind)
    const all = cacher.list(kindPrefix(kind)).flatMap((stored) => {
      const hooks = known.get(stored) ?? hooksOf(stored.objectOf(kind))
      known.set(stored, hooks)
      return hooks
    })
    if (seenChanges !== cacher.changes)
      keepSeries(
        lookup.metrics,
        phase === 'mutating' ? 'admit' : 'validating',
        all.map(({ webhook }) => webhook.name),
      )
    seenChanges = cacher.changes
    return all
  }
}
