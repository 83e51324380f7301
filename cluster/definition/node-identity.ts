/**
 * The names, labels and taints of nodes. Pure. Processes, directories and namespaces are always named by a
 * node's id, such as `n1`. Only the Node object can have another name.
 */
import { dns1123SubdomainProblems, labelValueProblems } from '../../lib/api/meta/names.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import type { ClusterDraft, ClusterSettings, NodeIdentity } from './cluster-file.ts'

type Named = Pick<ClusterDraft, 'nodeIdentities' | 'machine' | 'registry'>

/** The name of the Node with this id, on any machine. */
export function nodeNameOfId({ nodeIdentities, machine, registry }: Named, id: string): string {
  if (machine === undefined) return nodeIdentities?.[id]?.name ?? id
  return [machine, ...(registry?.machines ?? [])].find(({ number }) => `n${number}` === id)?.nodeName ?? id
}

/** The id of the node with this name. Any other text is returned unchanged. */
export function nodeIdOf(cluster: Named, name: string): string {
  const ids = [
    ...Object.keys(cluster.nodeIdentities ?? {}),
    ...(cluster.registry?.machines ?? []).map(({ number }) => `n${number}`),
  ]
  return ids.find((id) => nodeNameOfId(cluster, id) === name) ?? name
}

export function nodeNameProblem(name: string): string | undefined {
  if (/^(n|fake-)\d+$/.test(name)) return `${name} is a name that Skedia assigns; omit it`
  return [...dns1123SubdomainProblems(name), ...labelValueProblems(name)][0]
}

/**
 * Assigns the entries of a configuration file to nodes.
 * @throws CliError if an entry would rename an existing node
 */
export function assignIdentities(
  entries: readonly NodeIdentity[],
  existing: (Named & Pick<ClusterDraft, 'processes'>) | undefined,
): NonNullable<ClusterSettings['nodeIdentities']> {
  const assigned = entries.map((entry, at) => [`n${existing?.machine?.number ?? at + 1}`, entry] as const)
  for (const [id, { name = id }] of assigned) {
    if (!existing?.processes.some(({ node }) => node === id) || nodeNameOfId(existing, id) === name) continue
    throw new CliError({
      code: 'E_USAGE',
      message: `cannot rename the node ${nodeNameOfId(existing, id)} to ${name}`,
      found:
        'its pods and volumes refer to its name; keep the names and the order of existing nodes in the file',
      fixes: [{ command: 'skedia down --purge', why: 'or delete the cluster, and create it again' }],
    })
  }
  return Object.fromEntries(assigned)
}

/**
 * Returns the kubectl commands that remove labels and change taints. A registered node can add labels to
 * itself, but cannot make these changes.
 */
export function pendingNodeCommands(
  before: Named & Pick<ClusterDraft, 'processes'>,
  after: Named,
): readonly string[] {
  return Object.entries(after.nodeIdentities ?? {}).flatMap(([id, { labels = {}, taints = [] }]) => {
    if (!before.processes.some(({ node }) => node === id)) return []
    const { labels: oldLabels = {}, taints: oldTaints = [] } = before.nodeIdentities?.[id] ?? {}
    const slotOf = (taint: string) => taint.replace(/=.*:/, ':')
    const changes = {
      label: Object.keys(oldLabels)
        .filter((key) => !(key in labels))
        .map((key) => `${key}-`),
      taint: [
        ...taints.filter((taint) => !oldTaints.includes(taint)),
        ...oldTaints
          .map(slotOf)
          .filter((slot) => !taints.map(slotOf).includes(slot))
          .map((slot) => `${slot}-`),
      ],
    }
    return Object.entries(changes)
      .filter(([, args]) => args.length > 0)
      .map(([verb, args]) => `kubectl ${verb} node ${nodeNameOfId(after, id)} --overwrite ${args.join(' ')}`)
  })
}
