/**
 * MutatingAdmissionWebhook calls the matching webhooks sequentially, and defaults the object after each
 * patch.
 * Source: k8s.io/apiserver pkg/admission/plugin/webhook/mutating/dispatcher.go.
 */
import type { KubeObject } from '../../../lib/api/kind.ts'
import { decodeValue } from '../../../lib/api/meta/codec.ts'
import { deepClone, deepEqual } from '../../../lib/api/meta/json.ts'
import { applyJsonPatch } from '../../../lib/api/meta/patch/json-patch.ts'
import { internalError } from '../../../lib/api/meta/status.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { isExempt } from '../matching/rules.ts'
import type { AdmissionPlugin, Attributes } from '../plugin.ts'
import { runMutators, type Mutator } from '../reinvocation.ts'
import { callWebhook, type Invocation, invocationOf, type WebhookParts } from './dispatcher.ts'
import { configuredHooks, type Hook } from './hooks.ts'

const pluginName = 'MutatingAdmissionWebhook'

export function mutatingWebhooks(parts: WebhookParts): AdmissionPlugin {
  const listHooks = configuredHooks(parts, 'mutating')
  return {
    name: pluginName,
    async mutate(attributes, object) {
      if (isExempt(attributes)) return object
      const mutators = (await listHooks()).map((hook) => mutatorOf(parts, hook, attributes))
      return await runMutators(pluginName, mutators, attributes, object)
    },
    // A DELETE has no object to mutate, but a mutating webhook can still reject it.
    async validate(attributes) {
      if (attributes.operation !== 'DELETE' || isExempt(attributes)) return
      for (const hook of await listHooks()) await refuseDeletion(parts, hook, attributes)
    },
  }
}

async function refuseDeletion(parts: WebhookParts, hook: Hook, attributes: Attributes): Promise<void> {
  const invocation = await invocationOf(parts, hook, attributes)
  const response = invocation && (await callWebhook(parts, invocation, attributes, true))
  if (response === undefined || response.patch.length === 0) return
  const name = JSON.stringify(hook.webhook.name)
  throw internalError(
    `admission webhook ${name} attempted to modify the object, which is not supported for this operation`,
  )
}

function mutatorOf(parts: WebhookParts, hook: Hook, attributes: Attributes): Mutator {
  return {
    id: hook.id,
    reinvocationPolicy: hook.webhook.reinvocationPolicy,
    mutate: async (object) => {
      const current = { ...attributes, object }
      const invocation = await invocationOf(parts, hook, current)
      return invocation && (await mutateByOne(parts, invocation, current, object))
    },
  }
}

async function mutateByOne(
  parts: WebhookParts,
  invocation: Invocation,
  attributes: Attributes,
  object: KubeObject,
): Promise<KubeObject> {
  const response = await callWebhook(parts, invocation, attributes, true)
  if (response === undefined || response.patch.length === 0 || invocation.object === undefined) return object
  const { name } = invocation.hook.webhook
  try {
    const patched = normalized(applyJsonPatch(invocation.object, response.patch), invocation)
    if (deepEqual(patched, invocation.object)) return object
    const back = await parts.equivalents.convert(patched, invocation.kind, attributes.kind)
    return isMainResource(attributes) ? attributes.kind.setDefaults(back) : back
  } catch (error) {
    throw internalError(`webhook ${JSON.stringify(name)} returned an invalid patch: ${messageOf(error)}`)
  }
}

/** False for a subresource body of another kind, to which the resource's defaults do not apply. */
function isMainResource({ kind, object }: Attributes): boolean {
  return object?.kind === kind.kind
}

/** Decodes the patched object like a request body: checks types and prunes unknown fields. */
function normalized(patched: KubeObject, { kind, object: previous }: Invocation): KubeObject {
  const [group = '', version = ''] = patched.apiVersion.includes('/')
    ? patched.apiVersion.split('/', 2)
    : ['', patched.apiVersion]
  const schema = patched.kind === kind.kind ? kind.schema : undefined
  return decodeValue(deepClone(patched), { group, version, kind: patched.kind, schema, previous }).object
}
