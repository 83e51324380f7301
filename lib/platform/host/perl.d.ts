/**
 * A Perl program is imported as text, which the build embeds. A running kubelet therefore keeps the programs
 * that match its code when the package is rebuilt, upgraded or moved.
 */
declare module '*.pl' {
  const text: string
  export default text
}
