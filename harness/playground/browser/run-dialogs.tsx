/** The dialogs that share a run and that start a new one. */
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { Dialog } from '../../../cluster/dashboard/browser/parts.tsx'
import { counted, moment } from '../../../lib/trace/wording.ts'
import { type ClusterSetup, fragmentOf } from '../script.ts'
import type { RunControls } from './run-controls.ts'

const fileName = 'playground-run.json'

export function ShareDialog({
  run,
  onClose,
}: {
  readonly run: RunControls
  readonly onClose: () => void
}): VNode {
  const [saved] = useState(run.save)
  const [copied, setCopied] = useState('Copy the link')
  const link = location.href.replace(/#.*/, '') + fragmentOf(saved)
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(link)
      setCopied('Copied')
    } catch {
      setCopied('Select the link to copy it')
    }
  }
  return (
    <Dialog title="Share or save this run" onClose={onClose}>
      <p>
        The seed {saved.seed} and {counted(saved.actions.length, 'action')} determine everything up to{' '}
        {moment(saved.endUs / 1000, 1)}. A replay gives the same events, and so the same trace hash,{' '}
        <code id="hash">{saved.traceHash}</code>.
      </p>
      <h3>As a link</h3>
      <p class="tools">
        <input
          type="text"
          aria-label="Link"
          readOnly
          value={link}
          onFocus={(event) => event.currentTarget.select()}
        />
        <button class="primary" onClick={copy}>
          {copied}
        </button>
      </p>
      <p class="hint">
        The link contains the manifests that you have applied.
        {location.protocol === 'file:' &&
          ' This page is a local file, so others need their own copy, with the part of the link from the # on.'}
      </p>
      <h3>As a file</h3>
      <p class="tools">
        <a
          download={fileName}
          href={`data:application/json,${encodeURIComponent(`${JSON.stringify(saved)}\n`)}`}
        >
          Save {fileName}
        </a>
        <span>
          and run <code>skedia replay {fileName}</code>
        </span>
      </p>
    </Dialog>
  )
}

export function NewClusterDialog(props: {
  readonly run: RunControls
  readonly restart: (setup: ClusterSetup) => void
  readonly onClose: () => void
}): VNode {
  const { setup } = props.run.state
  const [machines, setMachines] = useState(setup.machines)
  const [seed, setSeed] = useState(String(setup.seed + 1))
  const submit = (event: Event): void => {
    event.preventDefault()
    props.restart({ machines, seed: Number(seed) })
  }
  return (
    <Dialog title="New cluster" onClose={props.onClose}>
      <p>
        Three machines can lose one, and five can lose two. The seed decides every delay and timeout. The
        present run is discarded.
      </p>
      <form class="tools" onSubmit={submit}>
        {([3, 5] as const).map((count) => (
          <button type="button" aria-pressed={count === machines} onClick={() => setMachines(count)}>
            {count} machines
          </button>
        ))}
        <label>
          Seed{' '}
          <input
            type="number"
            required
            min={0}
            max={Number.MAX_SAFE_INTEGER}
            value={seed}
            onInput={(event) => setSeed(event.currentTarget.value)}
          />
        </label>
        <button class="primary">Start</button>
      </form>
    </Dialog>
  )
}
