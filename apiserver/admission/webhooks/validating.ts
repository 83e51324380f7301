/**
 * ValidatingAdmissionWebhook calls all matching webhooks in parallel, and returns the first denial in
 * configuration order.
 */
import type { AdmissionPlugin } from '../plugin.ts'
import { isExempt } from '../matching/rules.ts'
import { callWebhook, invocationOf, type WebhookParts } from './dispatcher.ts'
import { configuredHooks } from './hooks.ts'

export function validatingWebhooks(parts: WebhookParts): AdmissionPlugin {
  const listHooks = configuredHooks(parts, 'validating')
  return {
    name: 'ValidatingAdmissionWebhook',
    async validate(attributes) {
      if (isExempt(attributes)) return
      const hooks = await listHooks()
      if (hooks.length === 0) return
      const outcomes = await Promise.allSettled(
        hooks.map(async (hook) => {
          const invocation = await invocationOf(parts, hook, attributes)
          if (invocation !== undefined) await callWebhook(parts, invocation, attributes, false)
        }),
      )
      const failed = outcomes.find((outcome) => outcome.status === 'rejected')
      if (failed !== undefined) throw failed.reason
    },
  }
}
