/** The variables that `npm run dev` sets. A production build reads deploy.json instead. */
interface ImportMetaEnv {
  readonly VITE_HOLDFAST_URL: string;
  readonly VITE_HOLDFAST_BUCKET: string;
  readonly VITE_TOKEN_ORIGIN: string;
}
