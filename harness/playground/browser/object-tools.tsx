/** Applying YAML, and looking at, scaling or deleting any object. */
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { Dialog } from '../../../cluster/dashboard/browser/parts.tsx'
import { byNaturalOrder } from '../../../lib/trace/wording.ts'
import { sampleManifests } from '../manifests.ts'
import type { ListedObject } from '../protocol.ts'
import { Outcome, useAction, useAnswer } from './requests.tsx'
import type { RunControls } from './run-controls.ts'

interface DialogProps {
  readonly run: RunControls
  readonly onClose: () => void
}

const listedMax = 100

export function YamlDialog({ run, onClose }: DialogProps): VNode {
  const [yaml, setYaml] = useState(sampleManifests['Deployment'] ?? '')
  const sent = useAction(run)
  return (
    <Dialog title="Apply YAML" onClose={onClose}>
      <p class="tools">
        <span class="hint">Paste your own manifests, or start from:</span>
        {Object.entries(sampleManifests).map(([name, text]) => (
          <button aria-pressed={text === yaml} onClick={() => setYaml(text)}>
            {name}
          </button>
        ))}
      </p>
      <textarea
        aria-label="Manifests"
        rows={16}
        spellcheck={false}
        value={yaml}
        onInput={(event) => setYaml(event.currentTarget.value)}
      />
      <Outcome run={run} sent={sent} />
      <footer>
        <span class="hint">
          This is a server-side apply. Any image will do, because containers are simulated.
        </span>
        <button class="primary" onClick={() => sent.send({ type: 'apply', yaml })}>
          Apply
        </button>
      </footer>
    </Dialog>
  )
}

export function ObjectsDialog({ run, onClose }: DialogProps): VNode {
  const all = useAnswer(run, (client) => client.call('listObjects')) ?? []
  const [kind, setKind] = useState('Deployment')
  const [filter, setFilter] = useState('')
  const [uid, setUid] = useState<string>()
  const kinds = [...new Set([kind, ...all.map((one) => one.kind)])].sort()
  const ofKind = (name: string) => all.filter((one) => one.kind === name)
  const found = ofKind(kind)
    .filter((one) => labelOf(one).includes(filter.trim()))
    .sort((one, other) => byNaturalOrder(labelOf(one), labelOf(other)))
  const chooseKind = (name: string): void => {
    setKind(name)
    setUid(undefined)
  }
  return (
    <Dialog title="All objects" onClose={onClose}>
      <p class="tools">
        <select aria-label="Kind" value={kind} onChange={(event) => chooseKind(event.currentTarget.value)}>
          {kinds.map((name) => (
            <option key={name} value={name}>
              {name} ({ofKind(name).length})
            </option>
          ))}
        </select>
        <input
          type="search"
          aria-label="Filter by name"
          placeholder="Name"
          onInput={(event) => setFilter(event.currentTarget.value)}
        />
      </p>
      <p class="tools names">
        {found.slice(0, listedMax).map((one) => (
          <button key={one.uid} aria-pressed={one.uid === uid} onClick={() => setUid(one.uid)}>
            {labelOf(one)}
          </button>
        ))}
        {found.length > listedMax && <span class="hint">and {found.length - listedMax} more</span>}
      </p>
      {uid ? (
        <ObjectTools key={uid} run={run} uid={uid} />
      ) : (
        <p class="hint">Select an object to see it as the store has it.</p>
      )}
    </Dialog>
  )
}

function labelOf({ namespace, name }: ListedObject): string {
  return namespace === '' ? name : `${namespace}/${name}`
}

export function ObjectTools({ run, uid }: { readonly run: RunControls; readonly uid: string }): VNode {
  const found = useAnswer(run, (client) => client.call('readObject', uid), uid)
  const [typed, setTyped] = useState<string>()
  const sent = useAction(run)
  if (found === undefined) return <Outcome run={run} sent={sent} />
  const { object, yaml, replicas } = found
  const scale = (event: Event): void => {
    event.preventDefault()
    sent.send({ type: 'scale', object, replicas: Number(typed ?? replicas) })
  }
  return (
    <>
      <form class="tools" onSubmit={scale}>
        {replicas !== undefined && (
          <>
            <label>
              Replicas{' '}
              <input
                type="number"
                required
                value={typed ?? replicas}
                onInput={(event) => setTyped(event.currentTarget.value)}
              />
            </label>
            <button>Scale</button>
          </>
        )}
        <button type="button" class="danger" onClick={() => sent.send({ type: 'delete', object })}>
          Delete
        </button>
      </form>
      <Outcome run={run} sent={sent} />
      <pre class="yaml" tabIndex={0}>
        <code>{yaml}</code>
      </pre>
    </>
  )
}
