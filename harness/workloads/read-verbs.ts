/** Gets, lists, watches and informers on any kind. The audit checks what they receive. */
import type { Kind } from '../../lib/api/kind.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import type { ApiObject, ListOptions, SelectorOptions } from '../../lib/client/index.ts'
import { inform } from './checked-informer.ts'
import type { SimUser } from './user.ts'
import { eitherBoolean, rarely, type WorkloadVerb, verb } from './workload.ts'

/** Versions at the edges of the store, of a watch cache, and of a cache's window of recent changes. */
const versions = ['unset', 'unset', 'any', 'store', 'ahead', 0, 1, 2, 3, 5, 9] as const

/** The verbs that read a kind. An entry of `selectors` that contains a dot is a field selector. */
export function readVerbs<T extends ApiObject>(
  typed: Kind<T>,
  names: readonly string[],
  selectors: readonly string[],
): Readonly<Record<string, WorkloadVerb>> {
  const kind = anyKind(typed)
  const scope = { selector: ['', '', ...selectors], isClusterWide: rarely }
  const scoped = (user: SimUser, isClusterWide: boolean): SimUser => (isClusterWide ? user.in('') : user)
  return {
    get: verb({ name: names, version: versions }, (user, { name, version }) =>
      user.of(kind).get(name, { resourceVersion: versionOf(user, kind, version) }),
    ),
    list: verb(
      {
        ...scope,
        version: versions,
        match: ['', 'NotOlderThan', 'Exact'],
        limit: [0, 1, 2],
        pauseMs: [0, 20, 400],
      },
      async (user, { selector, isClusterWide, version, match, limit, pauseMs }) => {
        const client = scoped(user, isClusterWide).of(kind)
        const resourceVersion = versionOf(user, kind, version)
        const options: ListOptions = { ...selectorOf(selector), limit: limit || undefined }
        const resourceVersionMatch = (Number(resourceVersion) > 0 && match) || undefined
        let page = await client.list({ ...options, resourceVersion, resourceVersionMatch })
        while (page.continue) {
          await user.sleep(pauseMs)
          page = await client.list({ ...options, continue: page.continue })
        }
      },
    ),
    watch: verb(
      { ...scope, version: versions, hasInitial: rarely, hasBookmarks: [true, true, false], seconds: [1, 2] },
      async (user, { selector, isClusterWide, version, hasInitial, hasBookmarks, seconds }) => {
        const stream = await scoped(user, isClusterWide)
          .of(kind)
          .watch({
            ...selectorOf(selector),
            ...(hasInitial && { sendInitialEvents: true, resourceVersionMatch: 'NotOlderThan' }),
            resourceVersion: versionOf(user, kind, version),
            allowWatchBookmarks: hasBookmarks || hasInitial,
            timeoutSeconds: seconds,
          })
        while (await stream.read());
      },
    ),
    inform: verb({ ...scope, isClusterWide: eitherBoolean }, async (user, { selector, isClusterWide }) =>
      inform(scoped(user, isClusterWide), kind, selectorOf(selector)),
    ),
    'resume-informer': verb({ ...scope, pauseMs: [20, 400, 1500] }, async (user, values) =>
      inform(scoped(user, values.isClusterWide), kind, selectorOf(values.selector), values.pauseMs),
    ),
  }
}

function selectorOf(text: string): SelectorOptions {
  if (text === '') return {}
  return text.includes('.') ? { fieldSelector: text } : { labelSelector: text }
}

/** The resourceVersion of a read. A number counts back through the kind's changes. */
function versionOf(
  { context: { objects } }: SimUser,
  kind: Kind,
  version: (typeof versions)[number],
): string | undefined {
  if (version === 'unset') return undefined
  if (version === 'any') return '0'
  if (typeof version === 'string') return String(objects.revision + (version === 'ahead' ? 2 : 0))
  return String(objects.changesOf(kind).at(-1 - version)?.revision ?? 1)
}
