/** Registers a mutating and a validating webhook for the generated objects, and records what they receive. */
import { parseJsonText, stringifyJson } from '../../../lib/api/meta/json-text.ts'
import { fieldOf, isObject, valueAt } from '../../../lib/api/meta/json.ts'
import { readAllText } from '../../../lib/platform/async/read-all.ts'
import type { ServerUnderTest } from '../servers.ts'

const phases = ['Mutating', 'Validating'] as const
const activePollsMax = 600
const reviewBytesMax = 16 * 1024 * 1024

export class AdmissionLog {
  /** A server may retry a write, so only the last request of each phase is kept. */
  readonly #latest = new Map<string, unknown>()

  /** Resolves once both webhooks are called. */
  static async install(server: ServerUnderTest): Promise<AdmissionLog> {
    const log = new AdmissionLog()
    const { url, caBundle } = await server.serve(async ({ url: path, body, signal }) => {
      const review = parseJsonText(await readAllText(body, { sizeBytesMax: reviewBytesMax, signal }))
      log.#latest.set(path.replace(/^\/|\?.*/g, ''), fieldOf(review, 'request'))
      const response = { uid: valueAt(review, ['request', 'uid']), allowed: true }
      const answer = { apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', response }
      return { status: 200, headers: { 'content-type': 'application/json' }, body: JSON.stringify(answer) }
    })
    for (const phase of phases) {
      const webhook = {
        name: 'log.example.test',
        admissionReviewVersions: ['v1'],
        sideEffects: 'None',
        clientConfig: { url: `${url}/${phase}`, caBundle },
        rules: [{ operations: ['*'], apiGroups: ['*'], apiVersions: ['*'], resources: ['*/*'] }],
        matchConditions: [
          { name: 'generated', expression: 'has(request.name) && request.name.startsWith("generated-")' },
        ],
      }
      const collection = `/apis/admissionregistration.k8s.io/v1/${phase.toLowerCase()}webhookconfigurations`
      await server.send('POST', collection, { metadata: { name: 'log' }, webhooks: [webhook] })
    }
    for (let poll = 0; log.#latest.size < phases.length; poll += 1) {
      if (poll === activePollsMax) throw new Error('timed out waiting for the webhooks to be called')
      await server.send('POST', '/api/v1/namespaces/default/configmaps?dryRun=All', {
        metadata: { name: 'generated-0' },
      })
      await server.wait(50)
    }
    return log
  }

  /** The requests since the last call, as the lines of a watch: attributes, new object and old object. */
  take(): string {
    const lines = phases.flatMap((phase) => {
      const request = this.#latest.get(phase)
      if (!isObject(request)) return []
      // The two servers have different administrators.
      const { object, oldObject, uid: _uid, userInfo: _user, ...attributes } = request
      return Object.entries({ [phase.toUpperCase()]: attributes, NEW: object, OLD: oldObject }).map(
        ([type, value]) => `${stringifyJson({ type, object: value ?? undefined })}\n`,
      )
    })
    this.#latest.clear()
    return lines.join('')
  }
}
