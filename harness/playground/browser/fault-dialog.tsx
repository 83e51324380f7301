/** The form for any fault of the playground. Its fields come from the table of fault kinds. */
import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { Dialog } from '../../../cluster/dashboard/browser/parts.tsx'
import { trusted } from '../../../lib/api/meta/json.ts'
import { processKindOf } from '../../../lib/faults/active/fault-target.ts'
import { fieldsOfKind } from '../../../lib/faults/fault.ts'
import { faultChoices, type OfferedKind, offeredKinds, possibleTargets } from '../fault-choices.ts'
import { Outcome, useAction } from './requests.tsx'
import type { RunControls } from './run-controls.ts'

const fieldLabels: Readonly<Record<string, string>> = {
  direction: 'Direction',
  size: 'Size',
  to: 'Towards',
  percent: 'Percent',
  delayMs: 'Delay in ms',
  offsetMs: 'Offset in ms',
  ratePercent: 'Rate in percent',
}

/** These take `n1` for the whole machine. The others take it for its kubelet. */
const machineKinds: readonly OfferedKind[] = ['pause', 'isolate', 'power-off', 'power-cut']

export function FaultDialog({
  run,
  onClose,
}: {
  readonly run: RunControls
  readonly onClose: () => void
}): VNode {
  const [kind, setKind] = useState<OfferedKind>('partition')
  const sent = useAction(run)
  useEffect(() => {
    if (sent.outcome?.tone === 'plain') onClose()
  }, [sent.outcome])
  const submit = (event: Event & { readonly currentTarget: HTMLFormElement }): void => {
    event.preventDefault()
    const fault: Record<string, unknown> = { kind }
    for (const input of event.currentTarget.querySelectorAll('input')) fault[input.name] = input.valueAsNumber
    for (const select of event.currentTarget.querySelectorAll('select')) fault[select.name] = select.value
    sent.send({ type: 'fault', fault: trusted(fault) })
  }
  const groups = [...new Set(offeredKinds.map((one) => faultChoices[one].group))]
  return (
    <Dialog title="Inject a fault" onClose={onClose}>
      <dl class="kinds">
        {groups.map((group) => (
          <div>
            <dt class="hint">{group}</dt>
            <dd class="tools">
              {offeredKinds
                .filter((one) => faultChoices[one].group === group)
                .map((one) => (
                  <button aria-pressed={one === kind} onClick={() => setKind(one)}>
                    {one}
                  </button>
                ))}
            </dd>
          </div>
        ))}
      </dl>
      <p class="effect">
        <b class="name">{kind}</b> {faultChoices[kind].effect}
      </p>
      <form key={kind} class="tools" onSubmit={submit}>
        <Fields run={run} kind={kind} />
        <button class="danger">Inject</button>
      </form>
      <Outcome run={run} sent={sent} />
    </Dialog>
  )
}

function Fields({ run, kind }: { readonly run: RunControls; readonly kind: OfferedKind }): VNode {
  const [leader] = useState(run.state.recording.frames.at(-1)?.leader)
  const all = possibleTargets(kind, run.state.setup.machines)
  const targets = [...all.filter((name) => name === leader), ...all.filter((name) => name !== leader)]
  const describe = (name: string): string => {
    const isMachine = name.startsWith('n') && machineKinds.includes(kind)
    return `${name} (${name === leader ? 'leader' : isMachine ? 'machine' : processKindOf(name)})`
  }
  const select = (name: string, values: readonly string[], textOf = (value: string) => value): VNode => (
    <select name={name}>
      {values.map((value) => (
        <option value={value}>{textOf(value)}</option>
      ))}
    </select>
  )
  const inputOf = (name: string, samples: readonly unknown[]): VNode => {
    if (name === 'to') return select(name, targets.toReversed(), describe)
    if (typeof samples[0] === 'string') return select(name, [...new Set(samples)].map(String))
    return <input type="number" name={name} required defaultValue={String(samples.at(-1))} />
  }
  return (
    <>
      <label>Target {select('target', targets, describe)}</label>
      {Object.entries(fieldsOfKind(kind)).map(([name, { samples }]) => (
        <label>
          {fieldLabels[name]} {inputOf(name, samples)}
        </label>
      ))}
    </>
  )
}
