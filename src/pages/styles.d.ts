/** The build inlines stylesheets into the page. */
declare module '*.css';

/** The build inlines text files as strings. */
declare module '*.txt' {
  const text: string;
  export default text;
}
