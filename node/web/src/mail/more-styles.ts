// All of the library's styles, for what is loaded later.
import "@mantine/core/styles.layer.css";
