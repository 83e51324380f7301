/** Components shared by all panels. */
import type { ComponentChildren, VNode } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { type Phrase, toneSigns } from '../phrases.ts'

export function Card(props: {
  readonly id: string
  readonly title: string
  readonly hint?: string
  readonly tools?: ComponentChildren
  readonly children: ComponentChildren
}): VNode {
  return (
    <section id={props.id} class="card" aria-label={props.title}>
      <header>
        <h2>{props.title}</h2>
        <p class="hint">{props.hint}</p>
        {props.tools}
      </header>
      {props.children}
    </section>
  )
}

/** A status text with the icon and colour of its tone. */
export function StatusBadge({ tone, text }: Phrase): VNode {
  return (
    <span class={`status ${tone}`}>
      <i aria-hidden="true">{toneSigns[tone]}</i>
      <span>{text}</span>
    </span>
  )
}

/** A dialog that is modal for as long as it is rendered. */
export function Dialog(props: {
  readonly title: string
  readonly onClose: () => void
  readonly children: ComponentChildren
}): VNode {
  const dialog = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => dialog.current?.showModal(), [])
  return (
    <dialog ref={dialog} class="card" aria-label={props.title} onClose={props.onClose}>
      <header>
        <h2>{props.title}</h2>
        <button onClick={() => dialog.current?.close()}>Close</button>
      </header>
      {props.children}
    </dialog>
  )
}
