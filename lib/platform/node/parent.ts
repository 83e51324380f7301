/** The child's side of `dieWithParent`: standard input closes when the parent exits for any reason. */

/**
 * Calls `onGone` once, when the parent process has ended. `onLine` receives each line that the parent sends.
 */
export function watchParent(onGone: () => void, onLine?: (line: string) => void): void {
  let isGone = false
  const once = () => {
    if (isGone) return
    isGone = true
    onGone()
  }
  process.stdin.on('end', once)
  process.stdin.on('close', once)
  process.stdin.on('error', once)
  process.stdin.resume()
  if (onLine === undefined) {
    process.stdin.unref?.()
    return
  }
  let rest = ''
  process.stdin.setEncoding('utf8').on('data', (text: string) => {
    const lines = (rest + text).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) onLine(line)
  })
}
