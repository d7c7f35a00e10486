import "../more-styles";

export default function NotesPage() {
  return null;
}
