/** A page is imported as text, into which `tools/report-page.mjs` has put its script and styles. */
declare module '*.html' {
  const text: string
  export default text
}
